// The keys with a prefix, updated as they change. The latest change is at the top.
import {h, patch} from './dom.js';
import {follow} from './event_stream.js';
import {clock, count, timeLeft} from './format.js';
import {nameOf, percentEncoded} from './key_names.js';
import {table} from './table.js';
import {card, keyLink, textInput} from './widgets.js';

const MOST_KEYS = 1000;
const MOST_REMOVED = 20;  // deleted and expired keys that stay in the table
const PREVIEW = 200;  // characters of a value
// The server repeats a warning sooner while its cause lasts.
const WARNING_MS = 15_000;
const RENDER_DELAY_MS = 100;

const rows = new Map();  // by the key's JSON, oldest change first
const removed = new Set();  // of the same
let stopStream = null;
let synced = false;
let trouble = null;  // {text, until}
let renderTimer = null;

const COLUMNS = [
  {title: 'Key', class: 'name', cell: (row) => keyLink(row.key)},
  {title: 'Value', class: 'wide key', cell: (row) => row.preview},
  {title: 'Expires in', cell: (row) => row.expiresAt === null ? '' : timeLeft(row.expiresAt)},
  {title: 'Last change', cell: (row) => row.change},
];

const prefixInput = textInput({id: 'live-prefix', class: 'key', placeholder: 'Key prefix', 'aria-label': 'Key prefix to watch'});
const stopButton = h('button', {type: 'button', id: 'live-stop', disabled: true, onclick: () => stop('Stopped.')}, 'Stop');
const state = h('p', {id: 'live-state', class: 'hint', role: 'status'}, 'Shows the keys with a prefix as they change.');
const body = h('div', {id: 'live-keys'});

function render() {
  clearTimeout(renderTimer);
  renderTimer = null;
  if (trouble?.until < Date.now()) trouble = null;
  patch(state, trouble?.text ?? (synced ? `Watching ${count(rows.size - removed.size, 'key')}.` : 'Listing the keys.'));
  body.classList.toggle('outdated', trouble !== null || !synced);
  patch(body, rows.size > 0 && table({
    label: 'Watched keys', columns: COLUMNS, rows: [...rows.values()].reverse(),
    keyOf: ({id}) => id, classOf: ({id}) => removed.has(id) && 'removed',
  }));
}

function report(text, ms = Infinity) {
  trouble = text === null ? null : {text, until: Date.now() + ms};
  render();
}

function stop(text) {
  stopStream?.();
  stopStream = null;
  stopButton.disabled = true;
  report(text);
}

function clear() {
  synced = false;
  rows.clear();
  removed.clear();
}

function remember(event) {
  const id = JSON.stringify(event.key);
  const value = nameOf(event.value ?? '');
  rows.delete(id);
  removed.delete(id);
  rows.set(id, {
    id,
    key: event.key,
    preview: value.length > PREVIEW ? `${value.slice(0, PREVIEW)}…` : value,
    expiresAt: event.ttl_ms === undefined ? null : Date.now() + event.ttl_ms,
    change: event.listed ? '' : `${event.type}, ${clock(Date.now())}`,
  });
  if (event.value === undefined) removed.add(id);
  if (removed.size > MOST_REMOVED) {
    const [oldest] = removed;
    removed.delete(oldest);
    rows.delete(oldest);
  }
}

function onEvent(name, data) {
  if (name === 'error') return stop(`Stopped: ${data.message}`);
  if (name === 'warning') return report(`Delayed: ${data.message}`, WARNING_MS);
  if (name !== 'message') return;
  if (data.type === 'reset') clear();
  else if (data.type === 'synced') synced = true;
  else remember(data);
  if (rows.size - removed.size > MOST_KEYS) return stop(`Stopped: more than ${MOST_KEYS} keys have this prefix. Enter a longer one.`);
  if (renderTimer === null) renderTimer = setTimeout(render, RENDER_DELAY_MS);
}

function start(event) {
  event.preventDefault();
  clear();
  stop('Connecting.');
  stopButton.disabled = false;
  stopStream = follow(`v1/watch?prefix=${percentEncoded(prefixInput.value)}&list=true`, {
    open: () => report(null),
    lost: () => report('The connection was lost; reconnecting.'),
    rejected: (error) => stop(`Stopped: ${error.message}`),
    event: onEvent,
  });
}

export const live = {
  element: card('live', 'Live view', null,
    h('form', {class: 'row', onsubmit: start}, prefixInput, h('button', {id: 'live-start'}, 'Watch'), stopButton), state, body),
  stop: () => stopStream && stop('Stopped when you left this view.'),
  tick: () => stopStream && render(),
};
