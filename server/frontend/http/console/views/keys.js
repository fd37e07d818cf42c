// Keys as folders, beside the editor and the live view.
import {getJson} from '../api.js';
import {h, patch} from '../dom.js';
import {clock, count, isKnown, sentence, size} from '../format.js';
import {editor} from '../key_editor.js';
import {after, foldersOf, keyFromParameters, keyParameter, nameOf, percentEncoded} from '../key_names.js';
import {live} from '../live.js';
import {currentRoute, linkTo} from '../route.js';
import {permittedPrefixes} from '../session.js';
import {whoami} from '../sources.js';
import {compareText} from '../table.js';
import {card, choices, icon, textInput} from '../widgets.js';

const FOLDER_ENTRIES = 500;
const PAGE_KEYS = 100;
const MOST_KEYS = 5000;  // of a flat list

let place = {prefix: '', key: null, flat: false};  // from the URL
let listing = null;  // of `place`: {folders, keys, complete, truncated, scanned, cursor, at, error}
let lastLink = null;

const linkFor = (prefix, key = '') =>
  linkTo('keys', {...keyParameter('prefix', prefix), ...keyParameter('key', key), list: place.flat ? 'flat' : ''});
const isSame = (a, b) => JSON.stringify(a) === JSON.stringify(b);

async function scanPage(prefix, earlier) {
  const cursor = earlier ? `&cursor=${encodeURIComponent(earlier.cursor)}` : '';
  const page = await getJson(`v1/scan?prefix=${percentEncoded(prefix)}&keys_only=true&limit=${PAGE_KEYS}${cursor}`);
  const found = [...earlier?.keys ?? [], ...page.entries].sort((a, b) => compareText(nameOf(a.key), nameOf(b.key)));
  return {folders: [], keys: found, complete: page.cursor === null, cursor: page.cursor};
}

async function fetchListing({prefix, flat}, earlier) {
  if (flat || earlier) return scanPage(prefix, earlier);
  try {
    return await getJson(`v1/folders?prefix=${percentEncoded(prefix)}&limit=${FOLDER_ENTRIES}`);
  } catch (error) {
    if (error.unsupported) return scanPage(prefix);
    throw error;
  }
}

// Listings are not polled, because each one scans keys.
async function list(earlier) {
  const pending = {folders: [], keys: [], ...listing, loading: true};
  listing = pending;
  render();
  const result = await fetchListing(place, earlier).catch((error) => ({folders: [], keys: [], ...earlier, error}));
  if (listing !== pending) return;
  listing = {...result, at: Date.now()};
  render();
}

const prefixInput = textInput({id: 'prefix', class: 'key', placeholder: 'Key prefix', 'aria-label': 'Key prefix'});

function find(event) {
  event.preventDefault();
  const prefix = prefixInput.value === nameOf(place.prefix) ? place.prefix : prefixInput.value;
  if (isSame(prefix, place.prefix)) list();
  else location.hash = linkFor(prefix);
}

const listChoices = h('div');
const crumbs = h('nav', {id: 'crumbs', 'aria-label': 'Folders'});
const entries = h('ul', {id: 'list'});
const found = h('p', {id: 'found', role: 'status'});
const footer = h('div');
const browser = card('browser', 'Browse', listChoices,
  h('form', {id: 'find', class: 'row', onsubmit: find}, prefixInput, h('button', {}, 'Find')), crumbs, entries, found, footer);

function crumbList() {
  const path = ['', ...foldersOf(place.prefix)];
  if (!isSame(path.at(-1), place.prefix)) path.push(place.prefix);
  return h('ol', {}, path.map((prefix, i) => h('li', {},
    h('a', {href: linkFor(prefix), 'aria-current': i === path.length - 1 && 'location'},
      i === 0 ? 'All keys' : nameOf(after(path[i - 1], prefix))))));
}

function entry(kind, name, attributes, detail) {
  const folder = foldersOf(place.prefix).pop() ?? '';
  return h('li', {'data-key': `${kind} ${JSON.stringify(name)}`}, h('a', {class: kind, ...attributes},
    icon(kind), h('span', {class: 'key'}, nameOf(after(folder, name) || name)), h('small', {}, detail)));
}

const folderEntry = ({name, keys: n}) =>
  entry('folder', name, {href: linkFor(name)}, isKnown(n) && `${listing.complete ? '' : 'at least '}${count(n, 'key')}`);

function keyEntry({key, bytes}) {
  const open = isSame(key, place.key);
  return entry('keys', key, {href: linkFor(place.prefix, key), 'aria-current': open && 'true', onclick: () => {
    if (open) editor.read(key);
  }}, isKnown(bytes) && size(bytes));
}

function summary() {
  const {folders, keys: shown, complete, truncated, scanned, cursor, loading, error, at} = listing;
  if (loading) return 'Listing the keys.';
  if (error) return sentence(error.message);
  const counts = `${folders.length > 0 ? `${count(folders.length, 'folder')} and ` : ''}${count(shown.length, 'key')}`;
  if (complete && !truncated) return `${counts}, listed at ${clock(at)}.`;
  if (cursor) return `${counts} so far. The list is incomplete.${shown.length < MOST_KEYS ? '' : ' Enter a longer prefix.'}`;
  const why = complete ? `it has only the first ${counts}` : `the search stopped after ${count(scanned, 'key')}`;
  return `This list is incomplete: ${why}. Open a folder, enter a longer prefix, or page through the flat list.`;
}

function render() {
  // The first listing waits for the caller's roles, so that it is not rejected needlessly.
  if (listing === null && whoami.data === null && whoami.error === null) return;
  const permitted = permittedPrefixes();
  if (place.prefix === '' && permitted.length > 0) {
    listing = {folders: permitted.map((name) => ({name})), keys: [], limited: true};
  } else if (listing === null) {
    list();
    return;
  }
  patch(listChoices, choices('List', 'list', [['', 'Folders'], ['flat', 'Flat']]));
  patch(crumbs, crumbList());
  patch(entries, listing.folders.map(folderEntry), listing.keys.map(keyEntry));
  patch(found, listing.limited ? 'Your roles are limited to these prefixes.' : summary());
  found.className = (listing.complete && !listing.truncated) || listing.loading || listing.limited ? 'hint' : 'note';
  patch(footer, Boolean(listing.cursor) && listing.keys.length < MOST_KEYS &&
      h('button', {type: 'button', id: 'more', onclick: () => listing.loading || list(listing)}, 'More'));
}

function refresh() {
  if (listing !== null && !listing.limited) list();
}

function enter() {
  const {parameters} = currentRoute();
  const previous = place;
  place = {
    prefix: keyFromParameters(parameters, 'prefix') ?? '',
    key: keyFromParameters(parameters, 'key'),
    flat: parameters.get('list') === 'flat',
  };
  lastLink = location.hash;
  if (!isSame(previous.prefix, place.prefix) || previous.flat !== place.flat) {
    listing = null;
    prefixInput.value = nameOf(place.prefix);
  }
  if (place.key && !isSame(previous.key, place.key)) editor.read(place.key);
}

editor.element.addEventListener('keychange', refresh);

export const keys = {
  name: 'keys',
  title: 'Keys',
  element: h('div', {class: 'view'}, h('div', {class: 'split'}, browser, editor.element), live.element),
  link: () => lastLink,
  enter,
  leave: live.stop,
  render,
  refresh,
  tick() {
    editor.tick();
    live.tick();
  },
};
