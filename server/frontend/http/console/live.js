// The changes of the keys with a prefix, as they happen. The latest change is at the top.
// The URL has the prefix in `watch`, and `live=on` while the user wants it watched.
import {h, patch} from './dom.js';
import {follow} from './event_stream.js';
import {clock, count, duration, isKnown} from './format.js';
import {linkToOpen} from './key_editor.js';
import {isSameKey, keyParameter, nameOf, percentEncoded} from './key_names.js';
import {linkWith} from './route.js';
import {table} from './table.js';
import {card, textInput} from './widgets.js';

const MOST_CHANGES = 200;  // in the table
const PREVIEW = 200;  // characters of a value
// The server repeats a warning sooner while its cause lasts.
const WARNING_MS = 15_000;
const RENDER_DELAY_MS = 100;

let place = {prefix: '', on: false};  // from the URL
let watch = null;  // {changes, total, since, stop}; `changes` are the latest of `total`, newest first
let trouble = {text: 'Shows the changes of the keys with a prefix as they happen.', until: Infinity};
let renderTimer = null;

const COLUMNS = [
  {title: 'Key', class: 'name', cell: ({key}) => h('a', {class: 'key', href: linkToOpen(key)}, nameOf(key))},
  {title: 'Change', cell: (change) => change.type},
  {title: 'Value', class: 'wide key', cell: (change) => change.preview},
  {title: 'Time to live', cell: ({ttlMs}) => isKnown(ttlMs) && duration(Math.ceil(ttlMs / 1000))},
  {title: 'Received', cell: (change) => clock(change.at)},
];

const prefixInput = textInput({id: 'live-prefix', class: 'key', placeholder: 'Key prefix', 'aria-label': 'Key prefix to watch'});
const stopButton = h('button', {type: 'button', id: 'live-stop', onclick: () => location.assign(linkWith({live: ''}))}, 'Stop');
const state = h('p', {id: 'live-state', class: 'hint', role: 'status'});
const body = h('div', {id: 'live-changes'});

function render() {
  clearTimeout(renderTimer);
  renderTimer = null;
  if (trouble?.until < Date.now()) trouble = null;
  const {changes = [], total = 0} = watch ?? {};
  stopButton.disabled = !watch?.stop;
  patch(state, trouble?.text ?? `Watching since ${clock(watch.since)}: ${count(total, 'change')}.`,
    total > changes.length && ` The table omits the first ${count(total - changes.length, 'change')}.`);
  body.classList.toggle('outdated', trouble !== null);
  patch(body, total > 0 && table({label: 'Changes', columns: COLUMNS, rows: changes, keyOf: ({number}) => number}));
}

function report(text, ms = Infinity) {
  trouble = text === null ? null : {text, until: Date.now() + ms};
  render();
}

function stop(text) {
  if (!watch?.stop) return;
  watch.stop();
  watch.stop = null;
  report(text);
}

// The value in the event of a collection is empty, or has the collection's internal encoding.
function previewOf({value = '', value_type: type, hash}) {
  if (type || hash) return `(a ${type ?? 'hash'})`;
  const text = nameOf(value);
  return text.length > PREVIEW ? `${text.slice(0, PREVIEW)}…` : text;
}

function onEvent(name, data) {
  if (name === 'error') return stop(`Stopped: ${data.message}`);
  if (name === 'warning') return report(`Delayed: ${data.message}`, WARNING_MS);
  if (name !== 'message') return;
  watch.changes.unshift({number: ++watch.total, key: data.key, type: data.type, preview: previewOf(data), ttlMs: data.ttl_ms, at: Date.now()});
  watch.changes.splice(MOST_CHANGES);
  if (renderTimer === null) renderTimer = setTimeout(render, RENDER_DELAY_MS);
}

function start() {
  watch?.stop?.();
  watch = {changes: [], total: 0, since: null, stop: follow(`v1/watch?prefix=${percentEncoded(place.prefix)}`, {
    open() {
      watch.since = watch.since ?? Date.now();
      report(null);
    },
    lost: () => report('The connection was lost; reconnecting.'),
    rejected: (error) => stop(`Stopped: ${error.message}`),
    event: onEvent,
  })};
  report('Connecting.');
}

function onSubmit(event) {
  event.preventDefault();
  const prefix = prefixInput.value === nameOf(place.prefix) ? place.prefix : prefixInput.value;
  if (place.on && isSameKey(prefix, place.prefix)) start();
  else location.hash = linkWith({...keyParameter('watch', prefix), live: 'on'});
}

function enter(prefix, on) {
  const isNewPrefix = !isSameKey(prefix, place.prefix);
  const wasOn = place.on;
  place = {prefix, on};
  if (!on) stop('Stopped.');
  if (isNewPrefix) {
    prefixInput.value = nameOf(prefix);
    watch?.stop?.();
    watch = null;
  }
  if (on && (isNewPrefix || !wasOn)) start();
  else render();
}

export const live = {
  element: card('live', 'Live view', null,
    h('form', {class: 'row', onsubmit: onSubmit}, prefixInput, h('button', {id: 'live-start'}, 'Watch'), stopButton), state, body),
  enter,
  leave: () => enter(place.prefix, false),
  tick: () => trouble?.until < Date.now() && render(),
};
