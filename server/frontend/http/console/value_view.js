// A value as text: for editing, or for reading as elements, indented JSON or a hex dump.
import {count} from './format.js';
import {decode, nameOf} from './key_names.js';

const SHOWN_BYTES = 4096;
const MAX_INDENT = 40;

const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');

// Null unless the bytes are text.
const textOf = (bytes) => bytes.includes(0) ? null : decode(bytes);

// A text field turns every line ending into \n. This gives `text` the line endings of `model`.
export const withLineEndsOf = (model, text) => text.replace(/\r\n?|\n/g, model.includes('\r\n') ? '\r\n' : '\n');

// Null if editing would change more than the user types, as in a text with mixed line endings.
export function editableText(bytes) {
  const text = textOf(bytes);
  return text !== null && withLineEndsOf(text, text) === text ? text : null;
}

// Works on the text, because parsing would round large numbers. Null unless it is an object or an array.
function jsonText(text) {
  try {
    if (typeof (JSON.parse(text) ?? 0) !== 'object') return null;
  } catch {
    return null;
  }
  let depth = 0;
  const line = (change) => `\n${'  '.repeat(Math.min(depth += change, MAX_INDENT))}`;
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === '{' || token === '[') return token + line(1);
    if (token === '}' || token === ']') return line(-1) + token;
    if (token === ',') return token + line(0);
    return token === ':' ? ': ' : token.trim();
  });
}

function hexDump(bytes) {
  const lines = [];
  for (let at = 0; at < Math.min(bytes.length, SHOWN_BYTES); at += 16) {
    const row = bytes.subarray(at, at + 16);
    const letters = String.fromCharCode(...row).replace(/[^ -~]/g, '.');
    lines.push(`${at.toString(16).padStart(4, '0')}  ${hex(row).padEnd(47)}  ${letters}`);
  }
  if (bytes.length > SHOWN_BYTES) lines.push(`(${count(bytes.length - SHOWN_BYTES, 'more byte')})`);
  return lines.join('\n');
}

// Null if the editable text says it all.
export function viewOfBytes(bytes) {
  const text = textOf(bytes);
  if (text === null) return hexDump(bytes);
  return jsonText(text) ?? (editableText(bytes) === null ? text : null);
}

export function viewOfPage({offset, elements}) {
  const word = (text) => typeof text === 'string' ? JSON.stringify(text) : nameOf(text);
  return elements.map((words, n) => `${offset + n}  ${words.map(word).join(' ')}`).join('\n');
}
