// Numbers, sizes and times as text. A value that the server did not report is a dash.

export const DASH = '–';

export const isKnown = (value) => value !== undefined && value !== null;
const orDash = (format) => (value) => isKnown(value) ? format(value) : DASH;

const THREE_DIGITS = new Intl.NumberFormat('en', {maximumSignificantDigits: 3});
const COMPACT = new Intl.NumberFormat('en', {notation: 'compact', maximumSignificantDigits: 4});
const WHOLE = new Intl.NumberFormat('en', {maximumFractionDigits: 0});

export const whole = orDash(WHOLE.format);
export const compact = orDash(COMPACT.format);
export const decimal = orDash((n) => n >= 100 ? whole(n) : THREE_DIGITS.format(Number(n.toFixed(3))));
export const millis = orDash((ms) => `${decimal(ms)} ms`);
export const count = (n, noun) => `${whole(n)} ${noun}${n === 1 ? '' : 's'}`;
export const sum = (items, valueOf) => items.reduce((total, item) => total + valueOf(item), 0);

const SIZE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

// The unit in which to show `bytes`, as [bytes in the unit, name].
export function sizeUnit(bytes) {
  const power = Math.min(SIZE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return [1024 ** power, SIZE_UNITS[power]];
}

export const size = orDash((bytes) => {
  const [scale, unit] = sizeUnit(bytes);
  return `${decimal(bytes / scale)} ${unit}`;
});

// The `keys` of a cluster, server or group.
export const keyCount = ({keys, keys_exact: exact}) => `${exact === false && isKnown(keys) ? '~' : ''}${whole(keys)}`;

export const duration = orDash((seconds) => {
  const [length, unit] = [[86_400, 'd'], [3600, 'h'], [60, 'min']].find(([n]) => seconds >= 2 * n) ?? [1, 's'];
  return `${Math.round(Math.max(0, seconds) / length)} ${unit}`;
});

export const timeLeft = (deadline) => duration(Math.ceil((deadline - Date.now()) / 1000));

const formatter = (options) => {
  const format = new Intl.DateTimeFormat(undefined, {hourCycle: 'h23', ...options});
  return orDash((time) => Number.isNaN(new Date(time).getTime()) ? DASH : format.format(new Date(time)));
};
export const clockMinutes = formatter({timeStyle: 'short'});
export const clock = formatter({timeStyle: 'medium'});
export const dateAndTime = formatter({dateStyle: 'medium', timeStyle: 'medium'});

export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);
// An address at the beginning keeps its case.
export const sentence = (text) => (/^\S+:\d/.test(text) ? text : capitalized(text)).replace(/\.?$/, '.');

// [[0, 9], [20, 20]] is "0–9, 20".
export const rangesText = (ranges) =>
  ranges.map(([first, last]) => first === last ? first : `${first}–${last}`).join(', ');
