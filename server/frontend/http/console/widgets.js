// Small parts that several views use.
import {h, patch} from './dom.js';
import {foldersOf, keyParameter, nameOf} from './key_names.js';
import {linkTo, parameter, setParameters} from './route.js';

// Outlines on a grid of 16 by 16. Each state has a shape of its own, so color is never needed.
const CIRCLE = 'M8 1.5a6.5 6.5 0 1 0 0 13a6.5 6.5 0 0 0 0-13z';
const ICONS = {
  good: `${CIRCLE}M5.2 8.2l2 2l3.6-4`,
  warn: 'M8 1.8l6.8 12H1.2zM8 6.3v3.4M8 11.7v.1',
  bad: 'M2 2h12v12H2zM5.5 5.5l5 5M10.5 5.5l-5 5',
  idle: `${CIRCLE}M5 8h6`,
  info: `${CIRCLE}M8 7.5V11M8 5v.1`,
  unknown: `${CIRCLE}M6.2 6.2a1.8 1.8 0 1 1 2.6 1.6c-.6.3-.8.6-.8 1.2M8 11.3v.1`,
  overview: 'M2 2h5v5H2zM9 2h5v5H9zM2 9h5v5H2zM9 9h5v5H9z',
  servers: 'M2 2.5h12v4.5H2zM2 9h12v4.5H2zM4.5 4.75h.1M4.5 11.25h.1',
  groups: 'M8 1.5l6.5 3.25L8 8L1.5 4.75zM1.5 8L8 11.25L14.5 8M1.5 11.25L8 14.5l6.5-3.25',
  keys: 'M5 8a3 3 0 1 0 0 6a3 3 0 0 0 0-6zM7.2 8.8L14 2M11.5 4.5l2 2',
  namespaces: 'M1.5 2.5h13v11h-13zM6 2.5v11M6 8h8.5',
  events: 'M1 8h3l2.5-5.5l3 11L12 8h3',
  backups: 'M1.5 2.5h13v3h-13zM2.5 5.5v8h11v-8M6.5 8.5h3',
  folder: 'M1.5 3h4.5l1.5 2h7v8h-13z',
  refresh: 'M13.5 8a5.5 5.5 0 1 1-1.8-4.1L13.5 5.5M13.5 2v3.5H10',
  user: 'M8 2a3 3 0 1 0 0 6a3 3 0 0 0 0-6zM2.5 14c.5-5 10.5-5 11 0',
};

export const icon = (name) =>
  h('svg', {class: 'icon', viewBox: '0 0 16 16', 'aria-hidden': 'true'}, h('path', {d: ICONS[name]}));

// `tone` is good, warn, bad, idle, info or unknown.
export const badge = (tone, text) => h('span', {class: `badge ${tone}`}, icon(tone), text);

export const small = (text) => text ? h('small', {}, text) : null;
export const empty = (...text) => h('p', {class: 'empty'}, text);

// The server's advice has commands in backticks.
export const withCode = (text) => text.split('`').map((part, i) => i % 2 ? h('code', {}, part) : part);

// A definition list of [name, value] pairs.
export const facts = (pairs) => pairs.map(([name, value]) => h('div', {}, h('dt', {}, name), h('dd', {}, value)));

// A bar beside a number that gives the same information.
export const meter = (share) =>
  h('svg', {class: `meter ${share >= 0.9 ? 'bad' : ''}`, 'aria-hidden': 'true'},
    h('rect', {width: `${(100 * Math.min(1, Math.max(0, share))).toFixed(1)}%`, height: '100%'}));

const COLORS = 8;  // in console.css
export const colorClass = (n) => `color${n % COLORS}`;
export const swatch = (n) => h('span', {class: `swatch ${colorClass(n)}`});

export const serverLink = (server, text = server) =>
  h('a', {href: linkTo('servers', {server}), title: text !== server && server}, text);
export const groupLink = (group) =>
  h('a', {href: linkTo('groups', {group}), class: 'nowrap'}, swatch(group), `Group ${group}`);
export const keyLink = (key) =>
  h('a', {
    class: 'key',
    href: linkTo('keys', {...keyParameter('prefix', foldersOf(key).pop() ?? ''), ...keyParameter('key', key)}),
  }, nameOf(key));

export const card = (id, title, controls, ...body) =>
  h('section', {id, class: 'card', 'aria-labelledby': `${id}-title`},
    h('div', {class: 'card-head'}, h('h2', {id: `${id}-title`}, title), controls),
    h('p', {id: `${id}-note`, class: 'note'}),
    h('div', {class: 'card-body'}, body));

// Says in a card why the data of `source` is missing or old. That says nothing about the cluster.
export function showFreshness(section, source) {
  const {error, data, stale} = source;
  let note = stale ? 'Out of date: waiting for the server.' : '';
  if (error) note = `${data === null || error.denied ? 'Not shown' : 'Out of date'}: ${error.message}`;
  if (error?.unsupported && data === null) note = 'Not shown: this server is too old to report it.';
  patch(section.querySelector('.note'), note || null);
  section.classList.toggle('outdated', stale);
  section.classList.toggle('missing', Boolean(error && (data === null || error.denied)));
}

// Buttons that set a parameter of the URL. `options` are [value, label] pairs.
export const choices = (label, name, options, chosen = parameter(name)) =>
  h('div', {class: 'choices', role: 'group', 'aria-label': label}, options.map(([value, text]) =>
    h('button', {
      type: 'button',
      'data-key': value,
      'aria-pressed': String(value === chosen),
      onclick: () => setParameters({[name]: value}),
    }, text)));

export const textInput = (attributes) =>
  h('input', {autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', ...attributes});

// A search box for the URL's parameter `filter`. Its `matches` wants every word in some field.
export function filterBox(id, label) {
  const element = textInput({
    id, type: 'search', placeholder: label, 'aria-label': label,
    oninput: () => setParameters({filter: element.value}),
  });
  return {
    element,
    enter() {
      if (element.value !== parameter('filter')) element.value = parameter('filter');
    },
    matches(...fields) {
      const text = fields.join(' ').toLowerCase();
      return element.value.toLowerCase().split(/\s+/).every((word) => text.includes(word));
    },
  };
}
