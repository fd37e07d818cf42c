// The cluster at a glance: totals, every server by zone, and the last hour.
import {currentServers, groupState, releaseOf, serverState} from '../cluster.js';
import {h, patch} from '../dom.js';
import {DASH, count, decimal, isKnown, keyCount, size, sum} from '../format.js';
import {outageText} from '../headline.js';
import {historyCard, historySource} from '../history.js';
import {linkTo} from '../route.js';
import {status} from '../sources.js';
import {compareText} from '../table.js';
import {badge, card, icon, small} from '../widgets.js';

const source = historySource();
const plots = historyCard('history');
const tiles = h('div', {id: 'tiles', class: 'from-status'});
const zoneRows = h('div', {class: 'zones'});
const zones = card('zones', 'Zones', null, zoneRows);
zones.classList.add('from-status');

const tile = (href, name, value, detail) =>
  h(href ? 'a' : 'div', {class: 'tile', href}, h('span', {}, name), h('b', {}, value), h('small', {}, detail));

function serversTile(servers) {
  const down = servers.filter((server) => !server.reachable).length;
  const versions = [...new Set(servers.map(releaseOf).filter(Boolean))];
  const detail = versions.length === 1 ? `version ${versions[0]}` : count(versions.length, 'version');
  return tile(linkTo('servers'), 'Servers up', `${servers.length - down} of ${servers.length}`,
    down > 0 ? badge('bad', `${down} down`) : detail);
}

function groupsTile({groups, moves = [], unserved_slots: unserved}) {
  const degraded = groups.filter((group) => groupState(group)[0] === 'warn').length;
  const led = groups.filter((group) => group.leader).length;
  let detail = 'no slots are moving';
  if (degraded > 0) detail = badge('warn', `${degraded} degraded`);
  if (moves.length > 0) detail = badge('info', `${count(sum(moves, (move) => move.slots.length), 'slot')} moving`);
  if (unserved > 0) detail = badge('bad', `${count(unserved, 'slot')} not served`);
  if (groups.some((group) => groupState(group)[0] === 'bad')) detail = badge('bad', `${groups.length - led} without a leader`);
  return tile(linkTo('groups'), 'Groups with a leader', `${led} of ${groups.length}`, detail);
}

function diskTile(servers) {
  const [fullest] = servers.filter((server) => isKnown(server.disk_free_bytes)).sort((a, b) => a.disk_free_bytes - b.disk_free_bytes);
  return tile(linkTo('servers', {sort: 'free_disk'}), 'Lowest free disk', size(fullest?.disk_free_bytes), fullest?.server);
}

// The servers count no error when a client finds no leader, so their figure is too low in an outage.
function requestsTile(cluster) {
  const point = source.stale ? null : source.data?.points.at(-1);
  return tile(null, 'Requests per second', point ? decimal(point.reads_per_second + point.writes_per_second) : DASH,
    outageText(cluster) ? badge('bad', 'requests are failing') : point && `${decimal(point.errors_per_second)} errors per second`);
}

function serverMark(server) {
  const [tone, word] = serverState(server);
  const label = `${server.server}: ${word}`;
  return h('a', {class: `mark ${tone}`, href: linkTo('servers', {server: server.server}), 'data-key': server.server, title: label, 'aria-label': label}, icon(tone));
}

function zoneRow(name, servers, {leader_zone: leaderZone, at_risk: risks = []}) {
  const dependent = risks.filter(({zone}) => zone === name).length;
  const notes = [`${servers.filter((server) => server.reachable).length} of ${servers.length} up`, name && name === leaderZone && 'preferred for leaders'];
  return h('div', {'data-key': name},
    h('h3', {}, name || 'No zone'), small(notes.filter(Boolean).join(', ')),
    h('div', {class: 'marks'}, servers.map(serverMark)),
    dependent > 0 && badge('warn', `losing this zone stops ${count(dependent, 'group')}`));
}

function render() {
  plots.render(source);
  const cluster = status.data;
  if (!cluster) return;
  const servers = currentServers(cluster).sort((a, b) => compareText(a.server, b.server));
  patch(tiles, serversTile(servers), groupsTile(cluster),
    tile(linkTo('keys'), 'Keys', keyCount(cluster), isKnown(cluster.bytes) && `${size(cluster.bytes)} of data`),
    requestsTile(cluster), diskTile(servers));
  const names = [...new Set(servers.map((server) => server.zone ?? ''))].sort(compareText);
  zones.hidden = !names.some(Boolean);
  patch(zoneRows, names.map((name) => zoneRow(name, servers.filter((server) => (server.zone ?? '') === name), cluster.zones ?? {})));
}

export const overview = {
  name: 'overview',
  title: 'Overview',
  element: h('div', {class: 'view'}, tiles, zones, plots.element),
  sources: () => [source],
  render,
};
