// Read-only views of a value: the fields of a hash, indented JSON, or a hex dump.
import {count} from './format.js';
import {decode} from './key_names.js';

const SHOWN_FIELDS = 1000;
const SHOWN_BYTES = 4096;
const MAX_INDENT = 40;

const hex = (bytes, separator = '') => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(separator);
const rest = (left, noun) => left > 0 ? [`(${count(left, `more ${noun}`)})`] : [];

function quoted(bytes) {
  const text = decode(bytes);
  return text === null ? `0x${hex(bytes)}` : JSON.stringify(text);
}

// After a format byte come fields and values, each with its length as a varint.
function hashText(bytes) {
  let at = 1;
  const next = () => {
    let length = 0;
    for (let weight = 1, more = true; more; weight *= 128) {
      length += (bytes[at] & 127) * weight;
      more = bytes[at++] >= 128;
    }
    return bytes.subarray(at, at += length);
  };
  const fields = [];
  while (at < bytes.length) fields.push([next(), next()]);
  return [...fields.slice(0, SHOWN_FIELDS).map((field) => field.map(quoted).join(': ')),
          ...rest(fields.length - SHOWN_FIELDS, 'field')].join('\n');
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
    lines.push(`${at.toString(16).padStart(4, '0')}  ${hex(row, ' ').padEnd(47)}  ${letters}`);
  }
  return [...lines, ...rest(bytes.length - SHOWN_BYTES, 'byte')].join('\n');
}

// `text` is null unless the value is plain text. Returns null if that says it all.
export function viewOf(buffer, isHash, text) {
  const bytes = new Uint8Array(buffer);
  if (isHash) return hashText(bytes);
  return jsonText(decode(bytes)) ?? (text === null ? hexDump(bytes) : null);
}
