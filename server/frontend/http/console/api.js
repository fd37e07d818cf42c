// Requests to the server. Paths are relative, because a proxy may serve the console under a path.

// The server ends every request within 15 s.
const TIMEOUT_MS = 20_000;
const TOKEN = `kv739 token ${location.pathname}`;
// The advice in these responses is about headers, parameters and routes, which only a program chooses.
const STATUSES_FOR_PROGRAMS = [400, 404, 410, 412, 501];

export function storedToken() {
  try {
    return sessionStorage.getItem(TOKEN);
  } catch {
    return null;  // The browser blocks storage.
  }
}

export function storeToken(token) {
  if (token === null) sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, token);
}

export class HttpError extends Error {
  constructor(status, code, message) {
    super(message);
    this.status = status;
    // The server is older than this route.
    this.unsupported = code === 'no_such_path';
    // The server works, and rejects this caller.
    this.denied = [401, 403, 421].includes(status);
  }
}

// Throws unless the response is a success.
export async function expectOk(response) {
  if (response.ok) return response;
  const error = await response.json().catch(() => ({}));
  const text = error.message || `the server returned ${response.status}`;
  const helps = error.next && error.code !== 'denied' && !STATUSES_FOR_PROGRAMS.includes(response.status);
  throw new HttpError(response.status, error.code, helps ? `${text}: ${error.next}` : text);
}

// fetch() with the token and a deadline, which covers the body too.
export async function request(path, {timeout = TIMEOUT_MS, token = storedToken(), ...options} = {}) {
  // With this header a 401 does not open the browser's own password dialog.
  const headers = {'X-Requested-With': 'fetch', ...options.headers};
  if (token) headers.Authorization = `Bearer ${token}`;
  try {
    // A cached response would keep a time to live that was removed, because the version stays the same.
    return await fetch(path, {cache: 'no-store', signal: AbortSignal.timeout(timeout), ...options, headers});
  } catch (error) {
    const why = error.name === 'TimeoutError' ? `no response within ${timeout / 1000} s` : 'the connection failed';
    throw new Error([undefined, 'HEAD'].includes(options.method) ? why : `${why}; the change may have taken effect`);
  }
}

// `method` is the one of Response that reads it.
export async function bodyOf(response, method) {
  await expectOk(response);
  try {
    return await response[method]();
  } catch {
    throw new Error('the response was incomplete or too slow');
  }
}

export const getJson = async (path, options) => bodyOf(await request(path, options), 'json');
