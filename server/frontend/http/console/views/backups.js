// Backups, a restore in progress, and keys that are closed.
import {h, patch} from '../dom.js';
import {DASH, count, dateAndTime, duration, isKnown, sentence} from '../format.js';
import {nameOf} from '../key_names.js';
import {SLOTS} from '../slot_map.js';
import {Source, status} from '../sources.js';
import {table} from '../table.js';
import {badge, card, empty, showFreshness, small, withCode} from '../widgets.js';

// Each `backup create` into a new directory leaves a name.
const SHOWN_SINGLE_BACKUPS = 10;

const source = new Source('v1/backups');

function keysText(prefix) {
  if (!isKnown(prefix)) return DASH;
  return prefix === '' ? 'all keys' : `prefix ${nameOf(prefix)}`;
}

function stateOf(backup) {
  if (backup.chain_lost) return badge('bad', 'chain lost');
  if (backup.problem) return badge('warn', 'behind');
  return backup.newest_point ? badge('good', 'ok') : badge('idle', 'no restore point');
}

const COLUMNS = [
  {title: 'Name', cell: (backup) => backup.name},
  {title: 'State', class: 'state', cell: stateOf},
  {title: 'Mode', cell: (backup) => backup.mode},
  {title: 'Keys', class: 'name', cell: (backup) => keysText(backup.prefix)},
  {title: 'Age', class: 'number', cell: (backup) => duration(backup.age_seconds)},
  {title: 'Newest restore point', class: 'broad',
   cell: (backup) => backup.newest_point ? dateAndTime(backup.newest_point) : ['none', small(`began ${dateAndTime(backup.began)}`)]},
];

const problemList = (problems) => h('ul', {class: 'problems'}, problems.map(({problem, advice}) =>
  h('li', {}, problem, advice ? h('small', {}, withCode(sentence(advice))) : null)));

function restoreProgress(restore) {
  const keys = isKnown(restore.prefix) ? keysText(restore.prefix) : 'keys';
  const slots = restore.slots ? ` in ${count(restore.slots.length, 'slot')}` : '';
  const origin = isKnown(restore.source) ? ` from restore point ${restore.point} of ${nameOf(restore.source)}` : '';
  return [
    h('p', {id: 'restore-text'}, `Restoring ${keys}${slots}${origin}: ${restore.written_slots} of ${SLOTS} slots written.`),
    h('progress', {max: SLOTS, value: restore.written_slots, 'aria-labelledby': 'restore-text'}),
  ];
}

const closedBody = h('div');
const closedCard = card('closed', badge('bad', 'Closed keys'), null, closedBody);
const rows = h('div');
const list = card('backups', 'Backups of this cluster', null, rows);

function renderList(all) {
  if (all.length === 0) {
    return patch(rows, empty(withCode('This cluster has no backup. To take one, run `kv739 backup create DIRECTORY`.')));
  }
  let single = 0;
  const recent = all.filter((backup) => backup.mode !== 'once' || ++single <= SHOWN_SINGLE_BACKUPS);
  const older = all.filter((backup) => !recent.includes(backup));
  const tableOf = (label, some) => table({label, columns: COLUMNS, rows: some, keyOf: ({name}) => name});
  patch(rows, tableOf('Backups', recent),
    older.length > 0 && h('details', {}, h('summary', {}, count(older.length, 'more backup')), tableOf('More backups', older)),
    problemList(all.filter(({problem}) => problem)));
}

function render() {
  // Every role may see the status, which has the same list without prefixes and locations.
  const from = source.error?.denied ? status : source;
  showFreshness(list, from);
  const closed = from.data?.closed;
  closedCard.hidden = !closed;
  closedCard.classList.toggle('outdated', from.stale);
  const standby = closed?.standby?.point && h('p', {}, `This standby has restore point ${closed.standby.point}.`);
  patch(closedBody, closed && [standby || closed.restore && restoreProgress(closed.restore), problemList(closed.reasons)]);
  if (from.data) renderList(from.data.backups ?? []);
}

export const backups = {
  name: 'backups',
  title: 'Backups',
  element: h('div', {class: 'view'}, closedCard, list),
  sources: () => [source],
  render,
};
