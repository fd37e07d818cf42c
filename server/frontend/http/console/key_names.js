// A key is a string or, if it is not UTF-8, {base64}. The HTTP API uses the same two forms.

const isBinary = (key) => typeof key === 'object';

export const nameOf = (key) => isBinary(key) ? `base64 ${key.base64}` : key;

export const isSameKey = (a, b) => JSON.stringify(a) === JSON.stringify(b);

const bytesOf = (key) =>
  isBinary(key) ? Uint8Array.from(atob(key.base64), (c) => c.charCodeAt(0)) : new TextEncoder().encode(key);

// Only Redis commands can change such a key.
export const isLong = (key) => bytesOf(key).length > 256;

// By bytes, as the servers sort.
export function compareKeys(a, b) {
  const [left, right] = [bytesOf(a), bytesOf(b)];
  const at = left.findIndex((byte, i) => byte !== right[i]);
  return at < 0 ? left.length - right.length : left[at] - (right[at] ?? -1);
}

// Null unless the bytes are UTF-8.
export function decode(bytes) {
  try {
    return new TextDecoder('utf-8', {fatal: true, ignoreBOM: true}).decode(bytes);
  } catch {
    return null;
  }
}

const keyOf = (bytes) => decode(bytes) ?? {base64: btoa(String.fromCharCode(...bytes))};

// The part of `key` after `prefix`.
export const after = (prefix, key) => keyOf(bytesOf(key).slice(bytesOf(prefix).length));

// The folders that contain `key`, outermost first: "a/b/c" is in "a/" and "a/b/".
export function foldersOf(key) {
  const bytes = bytesOf(key);
  return [...bytes].flatMap((byte, i) => byte === '/'.charCodeAt(0) ? [keyOf(bytes.slice(0, i + 1))] : []);
}

export const percentEncoded = (key) => isBinary(key) ?
    Array.from(bytesOf(key), (byte) => `%${byte.toString(16).padStart(2, '0')}`).join('') : encodeURIComponent(key);

// In the console's URLs a key is `name=TEXT` or `name64=BASE64`. The other parameter is emptied.
export const keyParameter = (name, key) => ({[name]: isBinary(key) ? '' : key, [`${name}64`]: key.base64});

export function keyFromParameters(parameters, name) {
  try {
    const base64 = parameters.get(`${name}64`);
    return base64 === null ? parameters.get(name) : keyOf(bytesOf({base64}));
  } catch {
    return null;
  }
}
