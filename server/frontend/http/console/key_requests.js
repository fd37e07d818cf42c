// Requests for one key. A change fails with status 412 unless the key has the given version, where
// null stands for a key that does not exist.
import {bodyOf, expectOk, request} from './api.js';
import {isLong, percentEncoded} from './key_names.js';
import {editableText, viewOfBytes, viewOfPage} from './value_view.js';

export const PAGE_ELEMENTS = 100;
const ABSENT = {version: null, expiresAt: null, text: '', view: null};

function pathOf(route, key) {
  if (key === '.' || key === '..') throw new Error('a browser cannot request this key; use the kv739 command');
  return `v1/${route}/${percentEncoded(key)}`;
}

const expiryOf = (ttl) => ttl ? Date.now() + parseInt(ttl, 10) : null;

async function readPage(key, offset) {
  const response = await request(`${pathOf('elements', key)}?offset=${offset}&limit=${PAGE_ELEMENTS}`);
  if (response.status === 404) return ABSENT;
  const page = await bodyOf(response, 'json');
  return {version: page.version, expiresAt: expiryOf(page.ttl_ms), text: null, view: viewOfPage(page), page};
}

// Returns {version, expiresAt, text, view}, with the `bytes` of a plain value or the `page` of a
// collection that begins at `offset`. `text` is for editing and `view` for reading; each may be null.
export async function readKey(key, offset) {
  if (isLong(key)) return readPage(key, offset);
  const response = await request(pathOf('kv', key));
  if (response.status === 404) return ABSENT;
  // The status is 409 for a collection that is no value.
  if (response.status === 409 || response.headers.has('KV739-Type')) {
    response.body.cancel();
    return readPage(key, offset);
  }
  const bytes = new Uint8Array(await bodyOf(response, 'arrayBuffer'));
  return {
    version: response.headers.get('ETag').match(/\d+/)[0],
    expiresAt: expiryOf(response.headers.get('KV739-TTL')),
    text: editableText(bytes),
    view: viewOfBytes(bytes),
    bytes,
  };
}

async function change(method, path, version, body) {
  const headers = version === null ? {'If-None-Match': '*'} : {'If-Match': `"${version}"`};
  await expectOk(await request(path, {method, headers, body}));
}

async function ttlLeft(key) {
  const response = await request(pathOf('kv', key), {method: 'HEAD'});
  if (response.status !== 404) await expectOk(response);
  return response.headers.get('KV739-TTL') ?? 'off';
}

// A put without a time to live would remove it, so an empty `ttl` stands for the time that is left.
export async function writeKey(key, version, text, ttl) {
  const wanted = ttl || (version === null ? 'off' : await ttlLeft(key));
  await change('PUT', pathOf('kv', key) + (wanted === 'off' ? '' : `?${new URLSearchParams({ttl: wanted})}`), version, text);
}

export const touchKey = (key, version, ttl) => change('POST', `${pathOf('touch', key)}?${new URLSearchParams({ttl})}`, version);
export const deleteKey = (key, version) => change('DELETE', pathOf('kv', key), version);
