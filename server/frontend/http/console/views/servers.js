// All servers as rows, or one server with its replicas and history.
import {memberNotes, memberTone, releaseOf, serverBadge, serverRank, serverState} from '../cluster.js';
import {h, patch} from '../dom.js';
import {DASH, count, duration, isKnown, keyCount, size, whole} from '../format.js';
import {historyCard, historySource} from '../history.js';
import {linkTo, parameter} from '../route.js';
import {status} from '../sources.js';
import {compareText, table} from '../table.js';
import {badge, card, choices, empty, facts, filterBox, groupLink, meter, serverLink, small} from '../widgets.js';

const hasProblem = (server) => ['bad', 'warn'].includes(serverState(server)[0]);
const problemsOf = (server) => [server.reason, ...server.problems ?? []].filter(Boolean).join('; ');

// Each server with its replicas, as [{group, member}], and the number of groups that it leads.
const serversOf = (cluster) => cluster.servers.map((server) => ({
  ...server,
  replicas: cluster.groups.flatMap((group) =>
    group.members.filter((member) => member.server === server.server).map((member) => ({group, member}))),
  leads: cluster.groups.filter((group) => group.leader === server.server).length,
})).sort((a, b) => compareText(a.server, b.server));

const gauge = (bytes, used, total) => h('span', {class: 'gauge'}, size(bytes), isKnown(bytes) && total > 0 && meter(used / total));

const COLUMNS = [
  {title: 'Server', class: 'name', sortBy: (s) => s.server, cell: (s) => [serverLink(s.server), s.state !== 'left' && small(problemsOf(s))]},
  {title: 'State', class: 'state', sortBy: serverRank, cell: serverBadge},
  {title: 'Zone', sortBy: (s) => s.zone || null, cell: (s) => s.zone || DASH},
  {title: 'Leads', class: 'number', sortBy: (s) => s.leads, cell: (s) => s.replicas.length > 0 ? `${s.leads} of ${s.replicas.length}` : DASH},
  {title: 'Keys', class: 'number', sortBy: (s) => s.keys, cell: keyCount},
  {title: 'On disk', class: 'number', sortBy: (s) => s.data_bytes, cell: (s) => size(s.data_bytes)},
  {title: 'Free disk', class: 'number', sortBy: (s) => s.disk_free_bytes,
   cell: (s) => gauge(s.disk_free_bytes, s.disk_total_bytes - s.disk_free_bytes, s.disk_total_bytes)},
  {title: 'Memory', class: 'number', sortBy: (s) => s.memory_bytes, cell: (s) => gauge(s.memory_bytes, s.memory_bytes, s.memory_limit_bytes)},
  {title: 'Version', sortBy: (s) => s.version, cell: (s) => h('span', {title: s.version}, releaseOf(s) ?? DASH)},
  {title: 'Uptime', class: 'number', sortBy: (s) => s.uptime_seconds, cell: (s) => duration(s.uptime_seconds)},
];

const REPLICA_COLUMNS = [
  {title: 'Group', cell: ({group}) => groupLink(group.id)},
  {title: 'Role', class: 'state', cell: ({member}) => badge(memberTone(member), member.state)},
  {title: 'Slots', class: 'number', cell: ({group}) => whole(group.slots)},
  {title: 'Term', class: 'number', cell: ({member}) => whole(member.term)},
  {title: 'Applied', class: 'number', cell: ({member}) => whole(member.applied)},
  {title: 'Note', class: 'wide', cell: ({member}) => memberNotes(member) || DASH},
];

const filter = filterBox('server-filter', 'Filter by name, zone, state or version');
const stateChoices = h('div');
const rows = h('div');
const list = h('section', {id: 'servers', class: 'card from-status', 'aria-label': 'All servers'},
  h('div', {class: 'card-head'}, stateChoices, filter.element), rows);

const summary = h('div');
const summaryCard = card('server', '', h('a', {href: linkTo('servers')}, 'All servers'), summary);
summaryCard.classList.add('from-status');
const plots = historyCard('server-history', {oneServer: true});
const detail = h('div', {class: 'view'}, summaryCard, plots.element);

let chosen = null;  // {address, history}

function renderList(servers) {
  const shown = servers.filter((server) => (parameter('show') !== 'problems' || hasProblem(server)) &&
      filter.matches(server.server, server.zone, server.state, serverState(server)[1], server.version));
  patch(stateChoices, choices('Servers to show', 'show',
    [['', `All (${servers.length})`], ['problems', `With problems (${servers.filter(hasProblem).length})`]]));
  patch(rows,
    shown.length > 0 && table({label: 'Servers', columns: COLUMNS, rows: shown, keyOf: (s) => `${s.server} ${s.id}`, classOf: (s) => serverState(s)[0], order: 'state'}),
    h('p', {id: 'server-count', class: 'hint', role: 'status'}, `${shown.length} of ${count(servers.length, 'server')} shown.`),
    h('p', {class: 'hint'}, 'Bars show the share of disk and memory in use. Leads counts the groups that a server leads.'));
}

// The URL comes from another server.
const webLink = (url) => /^https?:\/\//.test(url ?? '') ? h('a', {href: url, rel: 'noreferrer'}, url.split('/')[2]) : DASH;
const partOf = (part, total) => isKnown(part) && total > 0 ? `${size(part)} of ${size(total)}` : size(part);

function renderServer(server) {
  patch(summaryCard.querySelector('h2'), chosen.address, ' ', server && serverBadge(server));
  if (!server) return patch(summary, empty('The cluster has no server with this address.'));
  patch(summary,
    h('p', {class: 'error'}, problemsOf(server) || null),
    h('dl', {class: 'facts'}, facts([
      ['Zone', server.zone || DASH],
      ['Version', server.version ?? DASH],
      ['Feature level', whole(server.feature_level)],
      ['Uptime', duration(server.uptime_seconds)],
      ['Keys', keyCount(server)],
      ['Keys and values', size(server.bytes)],
      ['On disk', size(server.data_bytes)],
      ['Free disk', partOf(server.disk_free_bytes, server.disk_total_bytes)],
      ['Memory', partOf(server.memory_bytes, server.memory_limit_bytes)],
      ['ID', server.id ?? DASH],
      ['Console', webLink(server.console_url)],
      ['Metrics', webLink(server.metrics)],
    ])),
    server.replicas.length > 0 &&
        table({label: 'Replicas', columns: REPLICA_COLUMNS, rows: server.replicas, keyOf: ({group}) => group.id}),
    h('p', {}, h('a', {href: linkTo('events', {filter: server.server})}, 'Events of this server')));
}

export const servers = {
  name: 'servers',
  title: 'Servers',
  element: h('div', {class: 'view'}, list, detail),
  sources: () => chosen ? [chosen.history] : [],
  enter() {
    const address = parameter('server');
    if (address !== chosen?.address) chosen = address ? {address, history: historySource(address)} : null;
    list.hidden = chosen !== null;
    detail.hidden = chosen === null;
    filter.enter();
  },
  render() {
    if (chosen) plots.render(chosen.history);
    if (!status.data) return;
    const all = serversOf(status.data);
    if (!chosen) return renderList(all);
    // A server with a new disk is listed twice for a while.
    const entries = all.filter((server) => server.server === chosen.address);
    renderServer(entries.find((server) => server.state !== 'left') ?? entries[0]);
  },
};
