// The slot map, moves, groups with their members, and hot keys.
import {getJson} from '../api.js';
import {groupState, marginText, memberNotes, memberTone, shortNames} from '../cluster.js';
import {h, patch} from '../dom.js';
import {DASH, count, dateAndTime, decimal, keyCount, rangesText, sentence, size, whole} from '../format.js';
import {balancing} from '../moves.js';
import {linkTo, parameter} from '../route.js';
import {SlotMap} from '../slot_map.js';
import {Source, status} from '../sources.js';
import {table} from '../table.js';
import {badge, card, choices, empty, groupLink, icon, keyLink, serverLink, showFreshness, small} from '../widgets.js';

const SHOWN_HOT_KEYS = 10;

const map = new Source('v1/map');
const top = new Source('v1/top');

const rateOf = (row) => row ? row.reads_per_second + row.writes_per_second : null;
const currentLoad = () => top.stale ? null : top.data;
const groupRate = (group) => rateOf(currentLoad()?.groups.find(({id}) => id === group.id));
const chosenGroup = () => /^\d+$/.test(parameter('group')) ? Number(parameter('group')) : null;

let shortName = null;

function memberItem(member) {
  const tone = memberTone(member);
  const notes = memberNotes(member);
  return h('span', {class: `member ${tone}`, title: member.reason},
    icon(tone), serverLink(member.server, shortName(member.server)), notes && ` ${notes}`);
}

const members = (group, leading) =>
  group.members.filter((member) => (member.server === group.leader && member.reachable) === leading).map(memberItem);

const COLUMNS = [
  {title: 'Group', sortBy: (g) => g.id, cell: (g) => groupLink(g.id)},
  {title: 'State', class: 'state', sortBy: (g) => g.leader ? g.can_lose : -1, cell: (g) => [badge(...groupState(g)), small(marginText(g))]},
  {title: 'Leader', class: 'broad', sortBy: (g) => g.leader, cell: (g) => g.leader ? members(g, true) : DASH},
  {title: 'Other members', class: 'wide', cell: (g) => members(g, false)},
  {title: 'Slots', class: 'number', sortBy: (g) => g.slots, cell: (g) => whole(g.slots)},
  {title: 'Keys', class: 'number', sortBy: (g) => g.keys, cell: keyCount},
  {title: 'Data', class: 'number', sortBy: (g) => g.bytes, cell: (g) => size(g.bytes)},
  {title: 'Keys/s', class: 'number', sortBy: groupRate, cell: (g) => decimal(groupRate(g))},
];

const HOT_KEY_COLUMNS = [
  {title: 'Key', class: 'wide', cell: (row) => keyLink(row.key)},
  {title: 'Group', cell: (row) => groupLink(row.group)},
  {title: 'Slot', class: 'number', cell: (row) => row.slot},
  {title: 'Reads/s', class: 'number', cell: (row) => decimal(row.reads_per_second)},
  {title: 'Writes/s', class: 'number', cell: (row) => decimal(row.writes_per_second)},
];

const checkResult = h('p', {id: 'check-result', role: 'status'});
const checkButton = h('button', {type: 'button', id: 'check', onclick: checkConsistency}, 'Check consistency');

async function checkConsistency() {
  checkButton.disabled = true;
  patch(checkResult, 'Comparing all replicas.');
  try {
    const check = await getJson('v1/check');
    const findings = check.groups.flatMap((group) => [
      ...group.problem ? [`group ${group.id}: ${group.problem}`] : [],
      ...group.replicas.filter(({finding}) => finding).map(({server, finding}) => `group ${group.id}, ${server}: ${finding}`),
    ]);
    patch(checkResult, badge(findings.length === 0 ? 'good' : 'bad',
      `${dateAndTime(Date.now())}: ${findings.join('; ') || 'all replicas are equal'}.`));
  } catch (error) {
    patch(checkResult, badge('warn', sentence(error.message)));
  }
  checkButton.disabled = false;
}

const slotMap = new SlotMap();
const colorChoices = h('div');
const legend = h('p', {id: 'slot-legend', class: 'legend'});
const slots = card('slots', 'Slots', colorChoices, slotMap.element, legend);
const groupRows = h('div');
const hotRows = h('div');
const hotKeys = card('hot-keys', 'Hot keys', null, hotRows);

function renderSlots(cluster) {
  const owners = [];
  for (const [first, last, group] of map.data.slots) {
    for (let slot = first; slot <= last; ++slot) owners[slot] = group;
  }
  const moves = new Map((cluster.moves ?? []).flatMap((move) => move.slots.map((slot) => [slot, move])));
  const load = new Map(currentLoad()?.slots.map((row) => [row.slot, rateOf(row)]));
  const byLoad = parameter('color') === 'load';
  const group = chosenGroup();
  slotMap.show({owners, moves, load, byLoad, group});
  const ranges = map.data.slots.filter(([, , owner]) => owner === group);
  patch(legend,
    moves.size > 0 && h('span', {}, h('span', {class: 'swatch hatched'}), `${count(moves.size, 'slot')} moving`),
    byLoad && (currentLoad() ?
        h('span', {}, 'idle ', [0, 1, 2, 3, 4].map((level) => h('span', {class: `swatch heat${level}`})),
          `${decimal(Math.max(1, ...load.values()))} keys per second`) :
        h('span', {}, 'The load is not available.')),
    group !== null && h('span', {}, `Group ${group} has ${ranges.length > 0 ? `slots ${rangesText(ranges)}` : 'no slots'}. `,
      h('a', {href: linkTo('groups')}, 'Show all groups')));
}

function renderHotKeys() {
  showFreshness(hotKeys, top);
  if (!top.data) return;
  const rows = [...top.data.keys].sort((a, b) => rateOf(b) - rateOf(a)).slice(0, SHOWN_HOT_KEYS);
  patch(hotRows, rows.length === 0 ? empty('No key is busy.') :
      table({label: 'Hot keys', columns: HOT_KEY_COLUMNS, rows, keyOf: ({key}) => JSON.stringify(key)}));
}

function render() {
  showFreshness(slots, map);
  patch(colorChoices, choices('Color the slots', 'color', [['', 'By group'], ['load', 'By load']]));
  renderHotKeys();
  const cluster = status.data;
  if (!cluster) return;
  if (map.data) renderSlots(cluster);
  balancing.render(cluster);
  shortName = shortNames(cluster);
  patch(groupRows, table({
    label: 'Groups', columns: COLUMNS, rows: cluster.groups, order: 'group',
    keyOf: ({id}) => id, classOf: ({id}) => id === chosenGroup() && 'chosen',
  }));
}

export const groups = {
  name: 'groups',
  title: 'Groups and slots',
  label: 'Groups',
  element: h('div', {class: 'view from-status'},
    slots, balancing.element, card('groups', 'Groups', checkButton, checkResult, groupRows), hotKeys),
  sources: () => [map, top],
  render,
};
