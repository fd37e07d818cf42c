// Shows the state of the key that the URL names, and passes the user's actions on to that state.
// The element fires "keychange" after a write or a delete.
import {confirmThen, h, patch} from './dom.js';
import {count, timeLeft, whole} from './format.js';
import {isLong, isSameKey, keyParameter, nameOf} from './key_names.js';
import {PAGE_ELEMENTS} from './key_requests.js';
import {KeyState} from './key_state.js';
import {linkWith} from './route.js';
import {withLineEndsOf} from './value_view.js';
import {card, textInput} from './widgets.js';

let state = new KeyState(null, render);
// The states of keys that the user has left with a draft or a running change.
let others = [];

export const linkToOpen = (key) => linkWith({...keyParameter('key', key), offset: ''});

const button = (id, text, onclick, attributes) => h('button', {type: 'button', id, onclick, ...attributes}, text);
const form = (action, ...children) => h('form', {class: 'row', onsubmit(event) {
  event.preventDefault();
  action();
}}, children);

const keyInput = textInput({id: 'key', class: 'key', required: true, oninput: render});
const about = h('p', {id: 'about', class: 'hint'});
const valueInput = h('textarea', {id: 'value', class: 'key', rows: 7, spellcheck: 'false', oninput: () => state.edit(valueInput.value)});
const valueField = h('div', {}, h('label', {for: 'value'}, 'Value'), valueInput);
const storedView = h('div');
const ttlInput = textInput({
  id: 'ttl', placeholder: '30s, 1.5h, 7d', title: 'Leave this empty to keep the time to live',
  oninput: () => state.update({ttl: ttlInput.value, outcome: null}),
});
const expires = h('span', {id: 'expires', class: 'hint'});
const setTtl = h('button', {id: 'set-ttl'}, 'Set');
const removeTtl = button('remove-ttl', 'Remove', () => state.touch(state.stored.version, 'off'));
const actions = h('div', {class: 'row actions'});
const changes = h('div', {},
  h('label', {for: 'ttl'}, 'Time to live ', expires),
  form(() => state.touch(state.stored.version, state.ttl.trim()), ttlInput, setTtl, removeTtl),
  actions);
const outcome = h('p', {id: 'outcome', role: 'status'});
const details = h('div', {}, valueField, storedView, changes, outcome);
const otherKeys = h('ul', {id: 'other-keys', class: 'problems', 'aria-live': 'polite'});
const element = card('editor', 'View and edit', null,
  h('label', {for: 'key'}, 'Key'), form(openTypedKey, keyInput, h('button', {id: 'read'}, 'Read')), about, details, otherKeys);

// An input field drops line breaks.
const namesOpenKey = () => state.key !== null && keyInput.value === nameOf(state.key).replace(/[\r\n]/g, '');

function openTypedKey() {
  if (namesOpenKey()) state.read();
  else location.hash = linkToOpen(keyInput.value);
}

// Runs the method `change` of the open key's state, after a yes if there is a question. The answer
// applies to the key and version that the question was about, even if the URL has changed since.
function changeKey(change, question, yes) {
  const [asked, {version}] = [state, state.stored];
  const send = () => asked[change](version).then(() => element.dispatchEvent(new Event('keychange')));
  if (question) confirmThen(question, yes, send);
  else send();
}

// Null if the draft began with the text that it replaces.
function writeQuestion({key, stored, exists, overtaken}) {
  if (stored.text === null) return `Replace the ${stored.page?.type ?? 'value'} in ${nameOf(key)} with your text? This cannot be undone.`;
  if (!overtaken) return null;
  return exists ? `${nameOf(key)} has changed since you began your draft. Overwrite that change?` :
      `${nameOf(key)} no longer exists. Create it again?`;
}

// A link to the server would not carry the token.
function download() {
  const href = URL.createObjectURL(new Blob([state.stored.bytes], {type: 'application/octet-stream'}));
  h('a', {href, download: nameOf(state.key)}).click();
  URL.revokeObjectURL(href);
}

function description({key, stored, exists}) {
  if (isLong(key) && !exists) return 'This key does not exist. Only Redis commands can create such a long key.';
  if (!exists) return 'This key does not exist. Write a value to create it.';
  const {page, bytes, text, version} = stored;
  if (page) return `A ${page.type} with ${count(page.size, 'element')}, version ${version}. Change it with Redis commands.`;
  return `${count(bytes.length, 'byte')}, version ${version}.${text === null ? ' The value cannot be edited as text.' : ''}`;
}

function pager({offset, elements, size}) {
  const end = offset + elements.length;
  const link = (id, text, to) => h('a', {id, 'data-key': id, href: linkWith({offset: to > 0 ? to : ''})}, text);
  // A page of large elements is shorter, and so the previous one probably is.
  const previous = Math.min(offset, size) - (end < size ? elements.length : PAGE_ELEMENTS);
  return (offset > 0 || end < size) && h('nav', {id: 'pages', class: 'row', 'aria-label': 'Pages'},
    h('span', {class: 'hint'}, end > offset ? `Elements ${whole(offset)}–${whole(end - 1)}` : 'This page is past the end.'),
    offset > 0 && link('earlier-elements', 'Previous', previous),
    end < size && link('later-elements', 'Next', end));
}

function storedValue({key, stored, exists, overtaken}) {
  const view = exists && overtaken ? stored.text ?? stored.view : stored.view;
  return [
    exists && overtaken && h('p', {class: 'note'}, 'The key has changed since you began your draft. It now holds:'),
    stored.page && pager(stored.page),
    // Each page gets an element of its own, which is scrolled to the top.
    view !== null && h('pre', {
      id: 'value-view', class: 'key', tabindex: 0, 'aria-label': 'Stored value', 'data-key': JSON.stringify([key, stored.page?.offset]),
    }, view),
  ];
}

function actionButtons({key, stored, draft, exists, unsaved, request}) {
  const action = (id, text, onclick, {enabled = true, ...attributes} = {}) =>
    button(id, text, onclick, {'data-key': id, disabled: request !== null || !enabled, ...attributes});
  return [
    stored?.text === null && draft === null ?
        action('replace', 'Replace with text', () => {
          state.edit('');
          valueInput.focus();
        }) :
        action('write', 'Write', () => changeKey('write', writeQuestion(state), 'Write'), {class: 'primary', enabled: draft !== null && stored !== null}),
    action('delete', 'Delete', () => changeKey('delete', `Delete the key ${nameOf(key)}? This cannot be undone.`, 'Delete key'), {enabled: exists}),
    stored?.bytes && action('download', 'Download', download),
    unsaved && action('discard', 'Discard draft', () => state.update({draft: null, ttl: '', outcome: null})),
  ];
}

const otherKey = ({key, request, outcome, unsaved}) => h('li', {class: outcome?.failed && 'error'},
  h('a', {class: 'key', href: linkToOpen(key)}, nameOf(key)), ': ',
  [request, outcome?.text, unsaved && 'Your draft is not saved.'].filter(Boolean).join(' '));

function showExpiry() {
  const expiresAt = state.stored?.expiresAt ?? null;
  let text = state.exists ? '(none)' : '';
  if (expiresAt !== null) text = expiresAt > Date.now() ? `(${timeLeft(expiresAt)} left)` : '(expired, unless renewed)';
  patch(expires, text);
}

// Assigning the same text would move the cursor.
function showInput(input, text) {
  if (input.value !== text) input.value = text;
  input.readOnly = state.request !== null;
}

function render() {
  const {key, stored, draft, ttl, exists, request} = state;
  patch(otherKeys, others.filter((other) => other.unfinished || other.outcome).map(otherKey));
  // Nothing of the open key is shown under another name.
  details.hidden = !namesOpenKey();
  patch(about, details.hidden ? 'Choose a key from the list, or enter a name to read or create a key.' : stored && description(state));
  if (details.hidden) return;
  const text = draft?.text ?? stored?.text ?? null;
  valueField.hidden = text === null || isLong(key);
  changes.hidden = (stored === null && !state.unsaved) || isLong(key);
  showInput(valueInput, withLineEndsOf('\n', text ?? ''));
  showInput(ttlInput, ttl);
  showExpiry();
  setTtl.disabled = request !== null || !exists || ttl.trim() === '';
  removeTtl.disabled = request !== null || !stored?.expiresAt;
  patch(storedView, stored && storedValue(state));
  patch(actions, actionButtons(state));
  patch(outcome, request ?? state.outcome?.text);
  outcome.className = state.outcome?.failed ? 'error' : '';
}

// On a phone the editor is below the list.
const reveal = () => element.scrollIntoView({block: 'nearest'});

// `key` is null if the URL names none.
async function open(key, offset) {
  if (isSameKey(key, state.key) && offset === state.offset) return render();
  if (!isSameKey(key, state.key)) {
    state.outcome = null;
    const known = [state, ...others];
    state = known.find((one) => isSameKey(one.key, key)) ?? new KeyState(key, render);
    others = known.filter((one) => one !== state && one.unfinished);
  }
  const opened = state;
  keyInput.value = nameOf(key ?? '');
  opened.update({offset});
  if (key === null) return;
  reveal();
  await opened.read();
  if (opened === state) reveal();
}

// The browser asks before a reload or a closed tab takes a draft with it.
window.addEventListener('beforeunload', (event) => {
  if ([state, ...others].some((one) => one.unfinished)) event.preventDefault();
});

export const editor = {
  element,
  open,
  tick: showExpiry,
  reread() {
    if (state.key === null) return;
    keyInput.value = nameOf(state.key);
    state.read();
  },
  reveal,
};
