// Reads, writes and deletes one key. Every change is conditional on the version that was read.
// The element fires "keychange" after a write or a delete.
import {bodyOf, expectOk, request} from './api.js';
import {confirmThen, h, patch} from './dom.js';
import {count, sentence, timeLeft} from './format.js';
import {decode, isLong, nameOf, percentEncoded} from './key_names.js';
import {viewOf} from './value_view.js';
import {card, textInput} from './widgets.js';

// The key as the server has it, and the version that was read. No version: the key did not exist.
let current = {key: null, version: null, expiresAt: null};
let latestRead = 0;
// Of a collection: where each page begins up to the one shown, and the next.
let offsets = [];
let nextOffset = 0;

const button = (id, text, onclick, attributes) => h('button', {type: 'button', id, onclick, ...attributes}, text);

const keyInput = textInput({id: 'key', class: 'key', required: true, oninput: onKeyTyped});
const valueInput = h('textarea', {id: 'value', class: 'key', rows: 8, spellcheck: 'false'});
const valueView = h('pre', {id: 'value-view', class: 'key', tabindex: 0, 'aria-label': 'Stored value', hidden: true});
const ttlInput = textInput({id: 'ttl', placeholder: '30s, 1.5h, 7d', title: 'Leave this empty to keep the time to live'});
const expires = h('span', {id: 'expires', class: 'hint'});
const outcome = h('p', {id: 'outcome', role: 'status'});
const setTtl = button('set-ttl', 'Set', () => attempt(touch, ttlInput.value.trim()));
const removeTtl = button('remove-ttl', 'Remove', () => attempt(touch, 'off'));
const writeButton = h('button', {id: 'write', class: 'primary'}, 'Write');
const deleteButton = button('delete', 'Delete', () =>
  confirmThen(`Delete the key ${nameOf(wanted().key)}? This cannot be undone.`, 'Delete key', () => attempt(deleteKey)));
const earlier = button('earlier-elements', 'Previous', () => attempt(readElements, current.key, offsets.slice(0, -1)), {hidden: true});
const later = button('later-elements', 'Next', () => attempt(readElements, current.key, [...offsets, nextOffset]), {hidden: true});
const download = h('a', {id: 'download', hidden: true}, 'Download');

const element = card('editor', 'View and edit', null,
  h('form', {id: 'edit', onsubmit: onSubmit},
    h('label', {for: 'key'}, 'Key'),
    h('div', {class: 'row'}, keyInput, button('read', 'Read', () => keyInput.reportValidity() && attempt(read, wanted().key))),
    h('label', {for: 'value'}, 'Value'),
    valueInput,
    valueView,
    h('label', {for: 'ttl'}, 'Time to live ', expires),
    h('div', {class: 'row'}, ttlInput, setTtl, removeTtl),
    h('div', {class: 'row actions'}, writeButton, deleteButton, download, earlier, later),
    outcome));

function say(text, isError = false) {
  outcome.textContent = text;
  outcome.className = isError ? 'error' : '';
}

async function attempt(action, ...values) {
  try {
    await action(...values);
  } catch (error) {
    say(sentence(error.message), true);
  }
}

function pathOf(key, route = 'kv') {
  if (key === '.' || key === '..') throw new Error('a browser cannot request this key; use the kv739 command');
  return `v1/${route}/${percentEncoded(key)}`;
}

// The key of the form, with its version if it was read. An input field drops line breaks.
function wanted() {
  const isCurrent = current.key !== null && keyInput.value === nameOf(current.key).replace(/[\r\n]/g, '');
  return isCurrent ? current : {key: keyInput.value, version: null, expiresAt: null};
}

function expiryOf(response) {
  const ttl = response.headers.get('KV739-TTL');
  return ttl === null ? null : Date.now() + parseInt(ttl, 10);
}

function showState() {
  const {version, expiresAt} = wanted();
  let text = version === null ? '' : '(none)';
  if (expiresAt !== null) text = expiresAt > Date.now() ? `(${timeLeft(expiresAt)} left)` : '(expired, unless renewed)';
  patch(expires, text);
  setTtl.disabled = version === null;
  deleteButton.disabled = version === null;
  removeTtl.disabled = expiresAt === null;
}

function setCurrent(key, version, expiresAt = null) {
  current = {key, version, expiresAt};
  showState();
}

// Null stands for a value that a text field would change.
function showValue(text) {
  valueInput.value = text ?? '';
  valueInput.disabled = text === null;
  writeButton.disabled = text === null;
}

// A link to the server would not carry the token.
function offerDownload(key, content, view = null) {
  valueView.textContent = view;
  valueView.hidden = view === null;
  earlier.hidden = later.hidden = true;
  URL.revokeObjectURL(download.href);
  download.hidden = content === undefined;
  if (download.hidden) return;
  download.href = URL.createObjectURL(new Blob([content], {type: 'application/octet-stream'}));
  download.download = nameOf(key);
}

function onKeyTyped() {
  ++latestRead;
  if (valueInput.disabled) showValue('');
  offerDownload();
  showState();
}

async function readElements(key, pages) {
  const thisRead = ++latestRead;
  const response = await request(`${pathOf(key, 'elements')}?offset=${pages.at(-1)}`);
  const page = await bodyOf(response, 'json');
  if (thisRead !== latestRead) return;
  offsets = pages;
  nextOffset = page.offset + page.elements.length;
  setCurrent(key, isLong(key) ? null : `"${page.version}"`, page.ttl_ms ? Date.now() + page.ttl_ms : null);
  const word = (text) => typeof text === 'string' ? JSON.stringify(text) : nameOf(text);
  offerDownload(key, undefined, page.elements.map((words, n) => `${page.offset + n}  ${words.map(word).join(' ')}`).join('\n'));
  earlier.hidden = pages.length === 1;
  later.hidden = nextOffset >= page.size;
  say(`A ${page.type} with ${count(page.size, 'element')}, version ${page.version}. Change it with Redis commands.`);
}

async function read(key) {
  const thisRead = ++latestRead;
  keyInput.value = nameOf(key);
  ttlInput.value = '';
  offerDownload();
  showValue(null);
  setCurrent(key, null);
  say('Reading.');
  if (isLong(key)) return readElements(key, [0]);
  const response = await request(pathOf(key));
  // A hash that is too large for a value.
  if (response.status === 400 && thisRead === latestRead) return readElements(key, [0]);
  const bytes = response.status === 404 ? null : await bodyOf(response, 'arrayBuffer');
  if (thisRead !== latestRead) return;
  if (bytes === null) {
    showValue('');
    return say('This key does not exist. Click Write to create it.');
  }
  if (response.headers.get('KV739-Type') === 'collection') return readElements(key, [0]);
  const text = decode(bytes);
  const isHash = response.headers.get('KV739-Type') === 'hash';
  const editable = !isHash && text !== null && !/[\0\r]/.test(text);
  setCurrent(key, response.headers.get('ETag'), expiryOf(response));
  showValue(editable ? text : null);
  offerDownload(key, bytes, viewOf(bytes, isHash, editable ? text : null));
  const why = isHash ? ' The value is a hash; change it with Redis commands.' : ' The value is not plain text.';
  say(`${count(bytes.byteLength, 'byte')}, version ${current.version.replaceAll('"', '')}.` +
      (editable ? '' : why));
}

// A request that fails with `conflict` if the key's version is not the one that was read.
async function change(path, method, version, conflict, body) {
  const headers = version === null ? {'If-None-Match': '*'} : {'If-Match': version};
  const response = await request(path, {method, headers, body});
  if (response.status === 412) throw new Error(conflict);
  return expectOk(response);
}

// A put without a time to live would remove it, so an empty field stands for the time that is left.
async function ttlQuery(key, version) {
  let ttl = ttlInput.value.trim();
  if (ttl === '' && version !== null) {
    const response = await request(pathOf(key));
    if (response.status !== 404) await expectOk(response);
    ttl = response.headers.get('KV739-TTL') ?? '';
  }
  return ttl === '' || ttl === 'off' ? '' : `?${new URLSearchParams({ttl})}`;
}

// The server has parsed the time to live, so it reports what is left.
async function showWritten(key, version, hasTtl) {
  const response = hasTtl ? await request(pathOf(key)).catch(() => null) : null;
  ttlInput.value = '';
  if (response?.status === 404) setCurrent(key, null);
  else setCurrent(key, version, response && expiryOf(response));
}

async function touch(ttl) {
  if (ttl === '') throw new Error('Enter a time to live, such as 30s.');
  const {key, version} = wanted();
  await change(`${pathOf(key, 'touch')}?${new URLSearchParams({ttl})}`, 'POST', version,
    'The key has changed or expired since you read it. Read it again first.');
  await showWritten(key, version, ttl !== 'off');
  say(ttl === 'off' ? 'The time to live was removed.' : 'The time to live was set.');
}

async function write() {
  const {key, version} = wanted();
  const value = valueInput.value;
  const query = await ttlQuery(key, version);
  const response = await change(pathOf(key) + query, 'PUT', version,
    'The key already exists or has changed since you read it. Read it again before you write.', value);
  await showWritten(key, response.headers.get('ETag'), query !== '');
  offerDownload(key, value);
  say('Written.');
  element.dispatchEvent(new Event('keychange'));
}

function onSubmit(event) {
  event.preventDefault();
  attempt(write);
}

async function deleteKey() {
  const {key, version} = wanted();
  await change(pathOf(key), 'DELETE', version, 'The key has changed since you read it. Read it again before you delete it.');
  setCurrent(key, null);
  showValue('');
  offerDownload();
  say('Deleted.');
  element.dispatchEvent(new Event('keychange'));
}

// Enter in the key's field must not create an empty key.
keyInput.addEventListener('keydown', (event) => {
  if (event.key !== 'Enter' || event.isComposing) return;
  event.preventDefault();
  if (valueInput.value === '' || wanted().version !== null) element.querySelector('#read').click();
  else valueInput.focus();
});
showState();

export const editor = {
  element,
  tick: showState,
  read(key) {
    attempt(read, key);
    // On a phone the editor is below the list.
    requestAnimationFrame(() => keyInput.scrollIntoView({block: 'nearest'}));
  },
};
