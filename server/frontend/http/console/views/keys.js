// Keys as folders, beside the editor and the live view.
import {getJson} from '../api.js';
import {h, patch} from '../dom.js';
import {clock, count, isKnown, sentence, size} from '../format.js';
import {editor, linkToOpen} from '../key_editor.js';
import {after, compareKeys, foldersOf, isSameKey, keyFromParameters, keyParameter, nameOf, percentEncoded} from '../key_names.js';
import {live} from '../live.js';
import {currentRoute, linkWith, numberParameter, setParameters} from '../route.js';
import {permittedPrefixes} from '../session.js';
import {whoami} from '../sources.js';
import {card, choices, icon, textInput} from '../widgets.js';

const PAGE_ITEMS = 500;
const MOST_ITEMS = 5000;  // on the page at a time

let place = {prefix: '', key: null, flat: false, pages: 1};  // from the URL
// Of `place`: {items, pages, dropped, complete, cursor, unordered, at, error}. A folder has a `name`, a key a `key`.
let listing = null;
let lastLink = null;

const linkFor = (prefix) => linkWith({...keyParameter('prefix', prefix), pages: ''});

const isFolder = (item) => 'name' in item;
const sorted = (items) => items.sort((a, b) => compareKeys(a.name ?? a.key, b.name ?? b.key));

function getPage(route, prefix, earlier, more) {
  const cursor = earlier ? `&cursor=${encodeURIComponent(earlier.cursor)}` : '';
  return getJson(`v1/${route}?prefix=${percentEncoded(prefix)}&limit=${PAGE_ITEMS}${more}${cursor}`);
}

// For clusters with servers that are too old for ranges.
async function scanPage(prefix, earlier) {
  const page = await getPage('scan', prefix, earlier, '&keys_only=true');
  return {items: sorted([...earlier?.items ?? [], ...page.entries]), complete: page.cursor === null, cursor: page.cursor,
          unordered: true};
}

async function orderedPage({prefix, flat}, earlier) {
  const page = await getPage('folders', prefix, earlier, flat ? '&delimiter=' : '');
  const all = [...earlier?.items ?? [], ...sorted([...page.folders, ...page.keys])];
  const items = all.slice(-MOST_ITEMS);
  const dropped = (earlier?.dropped ?? 0) + all.length - items.length;
  return {items, dropped, complete: page.complete, cursor: page.cursor};
}

async function fetchListing(where, earlier) {
  if (earlier?.unordered) return scanPage(where.prefix, earlier);
  try {
    const page = await orderedPage(where, earlier);
    if (page.complete || !where.flat) return page;
  } catch (error) {
    if (!error.unsupported) throw error;
  }
  return scanPage(where.prefix);
}

const hasMore = ({cursor, unordered, items}) => Boolean(cursor) && !(unordered && items.length >= MOST_ITEMS);

// Lists as many pages as the URL asks for, after those of `earlier` if it is given. Listings are not
// polled, because each one may search all slots.
async function list(earlier) {
  const pending = {items: [], ...listing, loading: true};
  listing = pending;
  render();
  let result = earlier;
  do {
    const before = result;
    result = await fetchListing(place, before).then((page) => ({...page, pages: (before?.pages ?? 0) + 1}),
      (error) => ({items: [], ...before, error}));
    if (listing !== pending) return;
  } while (!result.error && hasMore(result) && result.pages < place.pages);
  listing = {...result, at: Date.now()};
  render();
}

function more() {
  if (listing.loading) return;
  setParameters({pages: listing.pages + 1});
  list(listing);
}

const prefixInput = textInput({id: 'prefix', class: 'key', placeholder: 'Key prefix', 'aria-label': 'Key prefix'});

function find(event) {
  event.preventDefault();
  const prefix = prefixInput.value === nameOf(place.prefix) ? place.prefix : prefixInput.value;
  if (isSameKey(prefix, place.prefix)) list();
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
  if (!isSameKey(path.at(-1), place.prefix)) path.push(place.prefix);
  return h('ol', {}, path.map((prefix, i) => h('li', {},
    h('a', {href: linkFor(prefix), 'aria-current': i === path.length - 1 && 'location'},
      i === 0 ? 'All keys' : nameOf(after(path[i - 1], prefix))))));
}

function entry(kind, name, attributes, detail) {
  const folder = foldersOf(place.prefix).pop() ?? '';
  return h('li', {'data-key': `${kind} ${JSON.stringify(name)}`}, h('a', {class: kind, ...attributes},
    icon(kind), h('span', {class: 'key'}, nameOf(after(folder, name) || name)), h('small', {}, detail)));
}

const folderEntry = ({name, keys: n, exact}) =>
  entry('folder', name, {href: linkFor(name)}, isKnown(n) && `${exact ? '' : 'at least '}${count(n, 'key')}`);

function keyEntry({key, bytes}) {
  const open = isSameKey(key, place.key);
  return entry('keys', key, {href: linkToOpen(key), 'aria-current': open && 'true', onclick: () => {
    if (!open) return;
    editor.reread();
    editor.reveal();
  }}, isKnown(bytes) && size(bytes));
}

function summary() {
  const {items, dropped, complete, cursor, loading, error, at} = listing;
  if (loading) return 'Listing the keys.';
  if (error) return sentence(error.message);
  const folders = items.filter(isFolder).length;
  const counts = `${folders > 0 ? `${count(folders, 'folder')} and ` : ''}${count(items.length - folders, 'key')}` +
      (dropped > 0 ? ` after the first ${count(dropped, 'name')}` : '');
  if (complete) return cursor ? `${counts} so far, in order.` : `${counts}, listed at ${clock(at)}.`;
  if (cursor) return `${counts} so far. The list is incomplete.${items.length < MOST_ITEMS ? '' : ' Enter a longer prefix.'}`;
  return `This list is incomplete: it has only ${counts}. Open a folder, enter a longer prefix, or page through the flat list.`;
}

function render() {
  // The first listing waits for the caller's roles, so that it is not rejected needlessly.
  if (listing === null && whoami.data === null && whoami.error === null) return;
  const permitted = permittedPrefixes();
  if (place.prefix === '' && permitted.length > 0) {
    listing = {items: permitted.map((name) => ({name})), limited: true};
  } else if (listing === null) {
    list();
    return;
  }
  patch(listChoices, choices('List', 'list', [['', 'Folders'], ['flat', 'Flat']]));
  patch(crumbs, crumbList());
  patch(entries, listing.items.map((item) => isFolder(item) ? folderEntry(item) : keyEntry(item)));
  patch(found, listing.limited ? 'Your roles are limited to these prefixes.' : summary());
  found.className = (listing.complete && !listing.error) || listing.loading || listing.limited ? 'hint' : 'note';
  patch(footer, hasMore(listing) && h('button', {type: 'button', id: 'more', onclick: more}, 'More'));
}

function relist() {
  if (listing !== null && !listing.limited) list();
}

function enter() {
  const {parameters} = currentRoute();
  const previous = place;
  place = {
    prefix: keyFromParameters(parameters, 'prefix') ?? '',
    key: keyFromParameters(parameters, 'key') || null,
    flat: parameters.get('list') === 'flat',
    pages: numberParameter('pages') || 1,
  };
  lastLink = location.hash;
  if (!isSameKey(previous.prefix, place.prefix) || previous.flat !== place.flat) {
    listing = null;
    prefixInput.value = nameOf(place.prefix);
  }
  editor.open(place.key, numberParameter('offset'));
  live.enter(keyFromParameters(parameters, 'watch') ?? '', parameters.get('live') === 'on');
}

editor.element.addEventListener('keychange', relist);

export const keys = {
  name: 'keys',
  title: 'Keys',
  element: h('div', {class: 'view'}, h('div', {class: 'split'}, browser, editor.element), live.element),
  link: () => lastLink,
  enter,
  leave: live.leave,
  render,
  refresh() {
    relist();
    editor.reread();
  },
  tick() {
    editor.tick();
    live.tick();
  },
};
