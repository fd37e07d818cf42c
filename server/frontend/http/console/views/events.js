// What the servers have logged, and their slow requests. Newest first.
import {h, patch} from '../dom.js';
import {DASH, capitalized, clock, dateAndTime, isKnown, millis, size, sum} from '../format.js';
import {nameOf} from '../key_names.js';
import {linkTo, parameter} from '../route.js';
import {Source} from '../sources.js';
import {table} from '../table.js';
import {badge, card, choices, colorClass, empty, filterBox, keyLink, serverLink, showFreshness, small, swatch} from '../widgets.js';

const SAME_EVENT_MS = 5000;

const log = new Source('v1/events');
const slow = new Source('v1/slow');

const showsSlow = () => parameter('show') === 'slow';
const toneOf = ({level}) => ({warn: 'warn', warning: 'warn', error: 'bad', fatal: 'bad'})[level.toLowerCase()] ?? 'info';
const typeOf = (event) => event.type ?? 'other';

function timeCell({time}) {
  const today = new Date(time).toDateString() === new Date().toDateString();
  return h('time', {datetime: time, title: dateAndTime(time)}, today ? clock(time) : dateAndTime(time));
}

// All servers log a change of the cluster. `all` is oldest first.
function mergeRepeats(all) {
  const latest = new Map();
  return all.flatMap((event) => {
    const same = latest.get(event.message);
    if (same && same.level === event.level && !same.servers.includes(event.server) &&
        Date.parse(event.time) - Date.parse(same.time) < SAME_EVENT_MS) {
      same.servers.push(event.server);
      return [];
    }
    latest.set(event.message, {...event, servers: [event.server]});
    return [latest.get(event.message)];
  });
}

const serversCell = ({servers}) =>
  servers.length === 1 ? serverLink(servers[0]) : h('span', {title: servers.join(', ')}, `${servers.length} servers`);

const EVENT_COLUMNS = [
  {title: 'Time', cell: timeCell},
  {title: 'Level', class: 'state', cell: (event) => badge(toneOf(event), event.level.toLowerCase())},
  {title: 'Type', cell: (event) => event.type ? h('span', {class: 'tag'}, event.type) : DASH},
  {title: 'Server', class: 'broad', cell: serversCell},
  {title: 'Message', class: 'wide', cell: (event) => event.message},
];

const phaseColors = new Map();  // by name, in order of appearance

function phasesCell({phases = []}) {
  for (const {name} of phases) phaseColors.set(name, phaseColors.get(name) ?? phaseColors.size);
  const total = sum(phases, ({ms}) => ms) || 1;
  const percent = (some) => `${100 * sum(some, ({ms}) => ms) / total}%`;
  return phases.length === 0 ? DASH : [
    h('svg', {class: 'phases', 'aria-hidden': 'true'}, phases.map((phase, i) =>
      h('rect', {class: colorClass(phaseColors.get(phase.name)), x: percent(phases.slice(0, i)), width: percent([phase]), height: '100%'}))),
    h('small', {class: 'legend'}, phases.map(({name, ms}) => h('span', {}, swatch(phaseColors.get(name)), `${name} ${millis(ms)} `))),
  ];
}

const SLOW_COLUMNS = [
  {title: 'Time', sortBy: (row) => Date.parse(row.time), cell: timeCell},
  {title: 'Duration', class: 'number', sortBy: (row) => row.ms, cell: (row) => h('b', {}, millis(row.ms))},
  {title: 'Request', class: 'name broad',
   cell: (row) => [`${row.action} `, row.key ? keyLink(row.key) : null, small([row.result, row.value_bytes > 0 && size(row.value_bytes)].filter(Boolean).join(', '))]},
  {title: 'Server', class: 'broad', sortBy: (row) => row.server, cell: (row) => [serverLink(row.server), isKnown(row.group) && small(`group ${row.group}`)]},
  {title: 'Where the time went', class: 'wide', cell: phasesCell},
];

const tabs = h('div', {class: 'tabs'});
const filter = filterBox('event-filter', 'Filter by text or server');
const typeChoices = h('div', {class: 'row'});
const rows = h('div');
const section = card('events', '', filter.element, typeChoices, rows);

function renderEvents(all) {
  const type = parameter('type');
  const matching = mergeRepeats(
    all.filter((event) => (!parameter('level') || toneOf(event) !== 'info') && filter.matches(event.server, event.message)));
  const types = [...new Set([...all.map(typeOf), type])].filter(Boolean).sort();
  const ofType = (name) => matching.filter((event) => !name || typeOf(event) === name);
  patch(typeChoices,
    choices('Type', 'type', ['', ...types].map((name) => [name, `${capitalized(name || 'all')} (${ofType(name).length})`])),
    choices('Level', 'level', [['', 'All levels'], ['warn', 'Warnings and errors']]));
  const shown = ofType(type).reverse();
  patch(rows, shown.length === 0 ? empty(all.length === 0 ? 'No events.' : 'No event matches the filters.') :
      table({label: 'Events', columns: EVENT_COLUMNS, rows: shown, keyOf: (event) => `${event.time} ${event.server} ${event.message}`}));
}

function renderSlow(all) {
  const shown = all.filter((row) => filter.matches(row.server, row.action, row.result, nameOf(row.key ?? '')));
  patch(rows, shown.length === 0 ? empty(all.length === 0 ? 'No slow requests.' : 'No slow request matches the filter.') :
      table({label: 'Slow requests', columns: SLOW_COLUMNS, rows: shown, order: '-time', keyOf: (row) => `${row.time} ${row.server} ${row.ms}`}));
}

function render() {
  const source = showsSlow() ? slow : log;
  patch(tabs,
    h('a', {href: linkTo('events'), 'aria-current': !showsSlow() && 'page'}, 'Server log'),
    h('a', {href: linkTo('events', {show: 'slow'}), id: 'show-slow', 'aria-current': showsSlow() && 'page'}, 'Slow requests'));
  patch(section.querySelector('h2'), showsSlow() ? 'Recent slow requests' : 'Recent events');
  showFreshness(section, source);
  typeChoices.hidden = showsSlow() || !source.data;
  if (!source.data) patch(rows, empty('Loading.'));
  else if (showsSlow()) renderSlow(source.data.requests);
  else renderEvents(source.data.events);
}

export const events = {
  name: 'events',
  title: 'Events',
  element: h('div', {class: 'view'}, tabs, section),
  sources: () => [showsSlow() ? slow : log],
  enter: filter.enter,
  render,
};
