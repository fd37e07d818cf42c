// The server whose console is tested, which the first argument names as HOST:PORT or as a URL.
// Steps use its HTTP API to prepare keys, and to check what the console has stored.
import {click, find} from './browser.mjs';

const address = process.argv[2];
export const base = address.includes('://') ? address : `http://${address}`;

let credentials = {};

export function useToken(token) {
  credentials = {Authorization: `Bearer ${token}`};
}

export const api = (path, options) => fetch(base + path, {headers: credentials, ...options});
export const getJson = async (path) => (await api(path)).json();
export const batch = (operations) => api('/v1/batch', {method: 'POST', body: JSON.stringify({operations})});

export const kv = (key) => `/v1/kv/${encodeURIComponent(key)}`;
export const put = (key, body) => api(kv(key), {method: 'PUT', body});

export async function get(key) {
  const response = await api(kv(key));
  return response.ok ? response.text() : null;
}

export async function visit(view) {
  await click(`#views [data-view=${view}]`);
  await find(`#views [data-view=${view}][aria-current]`);
}
