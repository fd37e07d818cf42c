// Namespaces, with their use and quotas, and their load and rate limits.
import {h, patch} from '../dom.js';
import {DASH, decimal, duration, isKnown, millis, size, whole} from '../format.js';
import {keyParameter, nameOf} from '../key_names.js';
import {linkTo} from '../route.js';
import {Source} from '../sources.js';
import {table} from '../table.js';
import {badge, card, empty, meter, showFreshness, small, withCode} from '../widgets.js';

const NEARLY_FULL = 0.9;

const source = new Source('v1/namespaces');
const top = new Source('v1/top');

const share = (used, quota) => isKnown(used) && isKnown(quota) ? used / quota : 0;
const usedShare = (one) => Math.max(share(one.keys, one.max_keys), share(one.bytes, one.max_bytes));

function stateOf(one) {
  if (one.full) return badge('bad', 'full');
  if (!isKnown(one.keys)) return badge('unknown', 'unknown');
  return usedShare(one) >= NEARLY_FULL ? badge('warn', 'nearly full') : badge('good', 'ok');
}

const useOf = (one, used, quota, format) => [
  h('span', {class: 'gauge'}, `${isKnown(used) && !one.counted ? '~' : ''}${format(used)}`,
    isKnown(used) && isKnown(quota) && meter(used / quota)),
  small(isKnown(quota) ? `of ${format(quota)}` : 'no quota'),
];

const timeOf = (ms) => ms < 1000 ? millis(ms) : duration(ms / 1000);

function ttlOf({ttl_ms: usual, max_ttl_ms: longest}) {
  if (!isKnown(usual ?? longest)) return DASH;
  return [timeOf(usual ?? longest), small(isKnown(longest) && `at most ${timeOf(longest)}`)];
}

const prefixLink = ({prefix}) => isKnown(prefix) ?
    h('a', {class: 'key', href: linkTo('keys', keyParameter('prefix', prefix))}, nameOf(prefix)) : DASH;

const COLUMNS = [
  {title: 'Name', cell: (one) => one.name, sortBy: (one) => one.name},
  {title: 'State', class: 'state', cell: stateOf, sortBy: usedShare},
  {title: 'Prefix', class: 'name', cell: prefixLink},
  {title: 'Keys', class: 'number', cell: (one) => useOf(one, one.keys, one.max_keys, whole), sortBy: (one) => one.keys},
  {title: 'Size', class: 'number', cell: (one) => useOf(one, one.bytes, one.max_bytes, size), sortBy: (one) => one.bytes},
  {title: 'Time to live', class: 'number', cell: ttlOf},
  {title: 'Index', cell: (one) => one.sorted ? one.index : DASH},
];

const rateColumn = (title, field, format) => ({
  title,
  class: 'number',
  cell: (one) => [format(one[field]), small(isKnown(one[`max_${field}`]) && `at most ${format(one[`max_${field}`])} per server`)],
  sortBy: (one) => one[field],
});

const LOAD_COLUMNS = [
  {title: 'Name', cell: (one) => one.name || '(none)', sortBy: (one) => one.name},
  rateColumn('Keys/s', 'keys_per_second', decimal),
  rateColumn('Bytes/s', 'bytes_per_second', (bytes) => size(Math.round(bytes))),
  rateColumn('Limited/s', 'limited_per_second', decimal),
  {title: 'Busiest server', cell: (one) => one.busiest_server},
];

const rows = h('div');
const list = card('namespaces', 'Use and quotas', null, rows);
const loadRows = h('div');
const load = card('namespace-load', 'Load and rate limits', null, loadRows);

function renderLoad() {
  showFreshness(load, top);
  if (!top.data) return;
  const settingsOf = ({name}) => source.data?.namespaces.find((one) => one.name === name);
  const busy = (top.data.namespaces ?? []).map((one) => ({...settingsOf(one), ...one}));
  patch(loadRows, busy.length > 0 ?
      table({label: 'Load of namespaces', columns: LOAD_COLUMNS, rows: busy, keyOf: ({name}) => `/${name}`}) :
      empty('No namespace has had requests in the last ten seconds.'));
}

function render() {
  renderLoad();
  showFreshness(list, source);
  if (!source.data) return;
  const all = source.data.namespaces;
  patch(rows, all.length > 0 ?
      table({label: 'Namespaces', columns: COLUMNS, rows: all, keyOf: ({name}) => name, order: 'name'}) :
      empty(withCode('This cluster has no namespace. To add one, run `kv739 namespace add NAME --prefix PREFIX`.')));
}

export const namespaces = {
  name: 'namespaces',
  title: 'Namespaces',
  element: h('div', {class: 'view'}, list, load),
  sources: () => [source, top],
  render,
};
