// The console: the state of the cluster, one key at a time, and a live view of a
// prefix. All text of users gets into the page as text. Paths are relative, because
// a proxy may serve the page below a path of its own.
'use strict';

const $ = (id) => document.getElementById(id);
const REFRESH_MS = 5000;
// The state of the cluster takes two seconds when some servers hang.
const POLL_TIMEOUT_MS = 8000;
// The server ends every request within 15 s.
const TIMEOUT_MS = 20000;
// An older state is not shown as current, whatever delayed the next one.
const STALE_MS = 15000;

function element(name, text, attributes = {}) {
  const made = document.createElement(name);
  if (text !== undefined) made.textContent = text;
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  return made;
}

async function problemOf(response) {
  const error = await response.json().catch(() => ({}));
  const text = error.message || `the server returned ${response.status}`;
  return error.next ? `${text}: ${error.next}` : text;
}

// The deadline covers the body too.
async function request(path, options = {}, timeout = TIMEOUT_MS) {
  try {
    return await fetch(path, {...options, signal: AbortSignal.timeout(timeout)});
  } catch (error) {
    const why = error.name === 'TimeoutError' ? `no response within ${timeout / 1000} s` : 'the connection failed';
    throw new Error(options.method ? `${why}; the change may have taken effect` : why);
  }
}

// The server works, and rejects this caller.
class Denied extends Error {}

async function getJson(path, timeout) {
  const response = await request(path, {}, timeout);
  if (response.ok) return response.json();
  const problem = await problemOf(response);
  throw [401, 403, 421].includes(response.status) ? new Denied(problem) : new Error(problem);
}

const count = (n, noun) => `${n} ${noun}${n === 1 ? '' : 's'}`;

// ---- the cluster ----

// What to do about a problem; the words are those of `kv739 status`.
const ADVICE = [
  [/^(\S+) is unreachable/,
   (server) => 'If the process has exited, start it on its host: systemctl start kv739d with the packages, ' +
       `kv739 server start ${server} under kv739d -c, or start its container. ` +
       `If it is permanently lost, remove it: kv739 member remove ${server}.`],
  [/^group \d+ has no leader/,
   () => 'It elects a leader when a majority of its servers are running and can reach each other.'],
];

// `advised` has the problems that come with advice from the server.
function problemItem(problem, advised) {
  const item = element('li', problem);
  const given = advised.find((one) => one.problem === problem)?.advice;
  if (given) item.append(element('small', `${given[0].toUpperCase()}${given.slice(1).replaceAll('`', '')}.`));
  for (const [kind, advice] of ADVICE) {
    const found = problem.match(kind);
    if (found) item.append(element('small', advice(found[1])));
  }
  return item;
}

function showVerdict(state, text, problems, advised = []) {
  $('verdict').dataset.state = state;
  // Said aloud when it changes, not at every look.
  if ($('verdict-text').textContent !== text) $('verdict-text').textContent = text;
  $('problems').replaceChildren(...problems.map((problem) => problemItem(problem, advised)));
}

function verdictText(status) {
  if (status.groups.length === 0) return 'The cluster cannot be reached';
  if (status.unserved_slots > 0) return `Outage: ${count(status.unserved_slots, 'slot')} not served`;
  if (status.closed?.restore) return 'Keys are closed while a restore is in progress';
  if (status.closed?.awaits_restore) return 'The cluster is waiting to be restored';
  if (status.closed) return `Outage: the keys of ${count(status.closed.lost_slots.length, 'slot')} were lost`;
  const least = Math.min(...status.groups.map((group) => group.can_lose));
  const leaderless = status.groups.filter((group) => !group.leader).length;
  if (leaderless > 0) return `${count(leaderless, 'group')} without a leader; all slots are served`;
  if (least === 0) return 'One more failure makes a group unavailable';
  const margin = `Every group can lose ${count(least, 'server')}`;
  return status.backups?.some((backup) => backup.problem) ? `${margin}, but a backup is failing` : margin;
}

const outageText = (outage) => `${count(outage.slots, 'slot')}: ${outage.reason}; ${outage.advice}`;

function memberCell(member) {
  if (!member) return element('td', '–', {class: 'none'});
  const wrong = !member.reachable || member.fault || member.behind;
  const cell = element('td', member.state, {class: wrong ? 'wrong' : member.state});
  const notes = [];
  if (member.lag) notes.push(`${member.lag} behind`);
  if (member.place !== 'voter') notes.push(member.place);
  if (member.receiving) notes.push(`snapshot ${member.receiving.percent} %`);
  if (notes.length > 0) cell.append(element('small', notes.join(', ')));
  const why = member.fault || member.behind || member.reason;
  if (why) cell.title = why;
  return cell;
}

function showGroups(status) {
  const servers = status.servers.filter((server) => server.membership !== 'left');
  const head = element('tr');
  head.append(element('th', 'Group', {scope: 'col'}));
  for (const server of servers) {
    const cell = element('th', server.server, {scope: 'col'});
    cell.append(element('small', server.state));
    head.append(cell);
  }
  const rows = status.groups.map((group) => {
    const row = element('tr');
    const name = element('th', String(group.id), {scope: 'row'});
    name.append(element('small', `can lose ${group.can_lose}`));
    row.append(name);
    for (const server of servers) {
      // A server with a new disk is there twice for a while.
      const members = group.members.filter((member) => member.server === server.server);
      row.append(memberCell(members.find((member) => member.reachable) ?? members[0]));
    }
    return row;
  });
  const thead = element('thead');
  const tbody = element('tbody');
  thead.append(head);
  tbody.append(...rows);
  $('groups').replaceChildren(thead, tbody);
}

// ---- backups ----

// Each `backup create` into a new directory leaves a name.
const SHOWN_SINGLE_BACKUPS = 3;

const keysText = (prefix) => prefix === '' ? 'all keys' : `prefix ${nameOf(prefix)}`;

function backupRow(backup) {
  const point = element('td', backup.newest_point ? new Date(backup.newest_point).toLocaleString() : 'none');
  if (!backup.newest_point) point.append(element('small', `began ${new Date(backup.began).toLocaleString()}`));
  const age = element('td', backup.newest_point ? ageText(backup.age_seconds * 1000) : '–', backup.problem ? {class: 'wrong'} : {});
  if (backup.chain_lost) age.append(element('small', 'chain lost: needs a new base'));
  else if (backup.problem) age.append(element('small', 'behind'));
  const row = element('tr');
  row.append(element('th', backup.name, {scope: 'row'}), element('td', backup.mode), element('td', keysText(backup.prefix)), point, age);
  return row;
}

function showBackups({backups, closed}) {
  const restore = closed?.restore;
  $('restore').hidden = !restore;
  if (restore) {
    const slots = restore.slots ? ` in ${count(restore.slots.length, 'slot')}` : '';
    $('restore-text').textContent = `Restoring ${keysText(restore.prefix)}${slots} from restore point ${restore.point} ` +
        `of ${nameOf(restore.source)}: ${restore.written_slots} of 4096 slots written.`;
    $('restore-progress').value = restore.written_slots;
  }
  let single = 0;
  const shown = backups.filter((backup) => backup.mode !== 'once' || ++single <= SHOWN_SINGLE_BACKUPS);
  $('backup-table').hidden = shown.length === 0;
  $('backup-rows').replaceChildren(...shown.map(backupRow));
  const more = backups.length - shown.length;
  $('more-backups').textContent = more === 0 ? '' : `${count(more, 'more backup')} not shown; v1/backups lists them.`;
}

// ---- a question before what cannot be taken back ----

let answerYes = () => {};

function ask(text, yes, action) {
  $('question-text').textContent = text;
  $('question-yes').textContent = yes;
  $('question').returnValue = 'no';
  answerYes = action;
  $('question').showModal();
}
$('question').addEventListener('close', () => {
  if ($('question').returnValue === 'yes') answerYes();
});

// ---- balance ----

const sizeOf = (bytes) => {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let unit = 0;
  for (; bytes >= 1024 && unit < units.length - 1; ++unit) bytes /= 1024;
  return `${bytes.toFixed(unit === 0 ? 0 : 1)} ${units[unit]}`;
};

async function steer(method, path, body, done) {
  try {
    const response = await request(path, {method, body: body && JSON.stringify(body)});
    if (!response.ok) throw new Error(await problemOf(response));
    $('balance-outcome').textContent = done;
    refresh();
  } catch (error) {
    $('balance-outcome').textContent = error.message;
  }
}

function moveText(move) {
  const parts = [`Move ${move.id}: ${count(move.slots.length, 'slot')} from group ${move.from} to group ${move.to}`];
  if (move.cancelled) parts.push('cancelling');
  if (move.begun) parts.push(sizeOf(move.bytes));
  if (move.phase !== 'copying' && !(move.cancelled && move.phase === 'queued')) parts.push(move.phase);
  if (move.bytes_per_second) parts.push(`${sizeOf(move.bytes_per_second)}/s`);
  if (move.seconds_left) parts.push(`${Math.ceil(move.seconds_left)} s left`);
  if (move.problem) parts.push(move.problem);
  return parts.join(', ');
}

// Without a value it moves to and fro: for moves that go on, and nobody knows how far.
function showProgress(progress, move) {
  if (move.begun && move.done === null) progress.removeAttribute('value');
  else progress.value = move.done || 0;
}

function moveItem(move) {
  const item = element('li');
  item.dataset.move = move.id;
  item.append(element('span', moveText(move)));
  const cancel = element('button', 'Cancel', {type: 'button', 'aria-label': `Cancel move ${move.id}`});
  cancel.disabled = move.cancelled;
  cancel.addEventListener('click', () => ask(
      `Cancel move ${move.id}? The copied data is discarded, and balancing pauses for ten minutes.`, 'Cancel move',
      () => steer('DELETE', `v1/moves/${move.id}`, null, `Move ${move.id} is being cancelled.`)));
  item.append(cancel);
  const progress = element('progress', undefined, {'aria-label': `Move ${move.id}`});
  showProgress(progress, move);
  item.append(progress);
  return item;
}

function showBalance(status) {
  const paused = status.balancing.state === 'paused';
  $('balancing').hidden = status.balancing.state === '';
  $('balancing').textContent = paused ? 'Resume' : 'Pause';
  $('balancing').dataset.next = paused ? 'on' : 'paused';
  $('balance-note').textContent = status.balancing.note ||
      (status.moves.length === 0 ? 'The groups are balanced.' : '');
  // A button that somebody is about to press stays where it is.
  const items = new Map(Array.from($('moves').children, (item) => [Number(item.dataset.move), item]));
  for (const move of status.moves) {
    const known = items.get(move.id);
    items.delete(move.id);
    if (!known) {
      $('moves').append(moveItem(move));
      continue;
    }
    known.querySelector('span').textContent = moveText(move);
    known.querySelector('button').disabled = move.cancelled;
    showProgress(known.querySelector('progress'), move);
  }
  for (const item of items.values()) item.remove();
}

$('balancing').addEventListener('click', () => {
  const next = $('balancing').dataset.next;
  steer('PUT', 'v1/balancing', {state: next},
        next === 'on' ? 'Balancing is on.' : 'Balancing is paused. Moves in progress will finish.');
});

// ---- load ----

const KEPT = 120;  // points of a plot: ten minutes
const points = [];
let counts = null;  // of latencies, at the last look
let load = new Map();  // by slot

// The time within which 99 % of what came since the last look was answered:
// `now` and `before` count answers within 1, 2, 4 ... microseconds.
function slowest(now, before) {
  const fresh = now.map((n, i) => Math.max(0, n - (before[i] || 0)));
  const all = fresh.reduce((sum, n) => sum + n, 0);
  let seen = 0;
  for (let i = 0; i < fresh.length && all > 0; ++i) {
    seen += fresh[i];
    if (seen >= 0.99 * all) return 2 ** i / 1000;
  }
  return null;
}

function draw(id, names) {
  const most = Math.max(...points.flatMap((point) => names.map((name) => point[name] || 0)), 1e-9);
  const lines = names.map((name) => {
    const path = document.createElementNS('http://www.w3.org/2000/svg', 'path');
    let open = false;
    const steps = points.map((point, i) => {
      const y = point[name];
      const step = y === null ? '' : `${open ? 'L' : 'M'}${(KEPT - points.length + i) * 600 / (KEPT - 1)},${118 - 114 * y / most}`;
      open = y !== null;
      return step;
    });
    path.setAttribute('d', steps.join(''));
    path.setAttribute('class', name.startsWith('read') ? 'reads' : 'writes');
    return path;
  });
  $(id).replaceChildren(...lines);
}

function sayBoth(id, reads, writes) {
  $(id).replaceChildren(element('span', `reads ${reads}`, {class: 'reads'}), element('span', `writes ${writes}`, {class: 'writes'}));
}

const rounded = (n) => n < 10 ? n.toFixed(1) : Math.round(n).toLocaleString('en');
const millis = (ms) => ms === null ? '–' : `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;

function showLoad(top) {
  const sum = (name) => top.groups.reduce((all, group) => all + group[name], 0);
  const before = counts || top.latency;
  points.push({
    reads: sum('reads_per_second'),
    writes: sum('writes_per_second'),
    readMs: slowest(top.latency.reads, before.reads),
    writeMs: slowest(top.latency.writes, before.writes),
  });
  counts = top.latency;
  if (points.length > KEPT) points.shift();
  const now = points[points.length - 1];
  sayBoth('rates-now', rounded(now.reads), rounded(now.writes));
  sayBoth('latency-now', millis(now.readMs), millis(now.writeMs));
  draw('rates', ['reads', 'writes']);
  draw('latency', ['readMs', 'writeMs']);
  load = new Map(top.slots.map((slot) => [slot.slot, slot.reads_per_second + slot.writes_per_second]));
  paintSlots();
}

// ---- what has happened ----

function showEvents({events}) {
  const rows = events.reverse().map((event) => {
    const row = element('tr', undefined, {class: event.level});
    const time = new Date(event.time);
    const cell = element('td');
    cell.append(element('time', time.toLocaleTimeString(), {datetime: event.time, title: time.toLocaleString()}));
    row.append(cell, element('td', event.server), element('td', event.message));
    return row;
  });
  $('events').replaceChildren(...rows);
}

// ---- slots ----

// Neighbours differ most: each color is a golden angle from the one before.
const colorOf = (group) => `hsl(${(210 + group * 137.508) % 360} 60% ${group % 2 ? 62 : 48}%)`;
let owners = [];

function paintSlots() {
  const byLoad = document.querySelector('input[name=colors]:checked').value === 'load';
  const most = Math.max(1, ...load.values());
  const context = $('slots').getContext('2d');
  owners.forEach((group, slot) => {
    const share = (load.get(slot) || 0) / most;
    context.fillStyle = byLoad ? `hsl(${50 - 50 * share} ${20 + 70 * share}% ${share > 0 ? 75 - 30 * share : 80}%)` : colorOf(group);
    context.fillRect((slot % 64) * 8, Math.floor(slot / 64) * 8, 7, 7);
  });
  $('slots').setAttribute('aria-label', byLoad ? '4096 slots, the busiest in red' : '4096 slots colored by group');
}
for (const input of document.querySelectorAll('input[name=colors]')) input.addEventListener('change', paintSlots);

function showSlots(map) {
  owners = [];
  for (const [first, last, group] of map.slots) {
    for (let slot = first; slot <= last; ++slot) owners[slot] = group;
  }
  paintSlots();
  const rows = map.groups.map((group) => {
    const row = element('tr');
    const name = element('th', `Group ${group.id}`, {scope: 'row'});
    const swatch = element('span', '', {class: 'swatch', 'aria-hidden': 'true'});
    swatch.style.background = colorOf(group.id);
    name.prepend(swatch);
    row.append(name, element('td', count(owners.filter((owner) => owner === group.id).length, 'slot')));
    return row;
  });
  $('owners').replaceChildren(...rows);
}

$('slots').addEventListener('pointermove', (event) => {
  const box = event.target.getBoundingClientRect();
  const at = (position, size) => Math.min(63, Math.max(0, Math.floor(position / size * 64)));
  const slot = at(event.clientY - box.top, box.height) * 64 + at(event.clientX - box.left, box.width);
  if (owners[slot] === undefined) return;
  const busy = load.has(slot) ? ` and handles ${rounded(load.get(slot))} operations per second` : '';
  $('slot').textContent = `Slot ${slot} is in group ${owners[slot]}${busy}.`;
});

// ---- refreshing ----

let epoch = null;
let asking = false;
let updatedAt = null;  // of the status that is shown
let failure = null;  // of the latest request for the status

function ageText(ms) {
  const units = [[86_400_000, 'd'], [3_600_000, 'h'], [60_000, 'min']];
  const [length, unit] = units.find(([one]) => ms >= 2 * one) ?? [1000, 's'];
  return `${Math.floor(ms / length)} ${unit}`;
}

function showAge() {
  const age = updatedAt === null ? 0 : Date.now() - updatedAt;
  $('age').textContent = updatedAt === null ? '' : `updated ${ageText(age)} ago`;
  const stale = failure !== null || age > STALE_MS;
  document.body.classList.toggle('stale', stale);
  // The verdict is replaced once, so that its text can be selected.
  if (stale && failure === null && $('verdict').dataset.state !== 'loading') {
    showVerdict('loading', 'The state shown is out of date', []);
  }
}

// A part of the page that has a route of its own. Its failure says nothing
// about the cluster. One that the caller may not see is not requested again:
// each rejection is a line in the audit log.
function panel(note, path, show) {
  let busy = false;
  let denied = false;
  return async () => {
    if (busy || denied) return;
    busy = true;
    try {
      show(await getJson(path, POLL_TIMEOUT_MS));
      $(note).textContent = '';
    } catch (error) {
      denied = error instanceof Denied;
      $(note).textContent = `${denied ? 'Not shown' : 'Out of date'}: ${error.message}`;
    }
    busy = false;
  };
}

const refreshSlots = panel('slots-note', 'v1/map', (map) => {
  showSlots(map);
  epoch = map.epoch;
});
const refreshLoad = panel('load-note', 'v1/top', showLoad);
const refreshEvents = panel('events-note', 'v1/events', showEvents);
const refreshBackups = panel('backups-note', 'v1/backups', showBackups);

async function refresh() {
  showAge();
  if (asking || document.hidden) return;
  asking = true;
  try {
    const status = await getJson('v1/status', POLL_TIMEOUT_MS);
    $('cluster').textContent = `cluster ${status.cluster_id}, map epoch ${status.epoch}, ${count(status.servers.length, 'server')}`;
    showVerdict(status.verdict, verdictText(status),
        [...status.outages.map(outageText), ...status.problems, ...status.changes, ...status.notices],
        [...status.closed?.reasons ?? [], ...status.backups ?? []]);
    showGroups(status);
    showBalance(status);
    updatedAt = Date.now();
    failure = null;
    if (status.epoch !== epoch) refreshSlots();
    $('backups').hidden = !status.backups && !status.closed?.restore;
    if (!$('backups').hidden) refreshBackups();
    refreshLoad();
    refreshEvents();
  } catch (error) {
    failure = error;
    if (error instanceof Denied) showVerdict('denied', 'Access denied', [error.message]);
    else showVerdict('unreachable', 'This server is not responding', [error.message]);
  }
  asking = false;
  showAge();
}

$('check').addEventListener('click', async () => {
  $('check').disabled = true;
  $('check-result').textContent = 'Checking all replicas';
  try {
    const check = await getJson('v1/check');
    const findings = check.groups.flatMap((group) => [
      ...(group.problem ? [`group ${group.id}: ${group.problem}`] : []),
      ...group.replicas.filter((replica) => replica.finding)
        .map((replica) => `group ${group.id}, ${replica.server}: ${replica.finding}`),
    ]);
    $('check-result').textContent = `${new Date().toLocaleString()}: ` +
        (findings.length === 0 ? 'all replicas are equal.' : findings.join('; '));
  } catch (error) {
    $('check-result').textContent = error.message;
  }
  $('check').disabled = false;
});

// ---- keys ----

// What the server calls a key that is not UTF-8.
const isBytes = (key) => typeof key === 'object';
const nameOf = (key) => isBytes(key) ? `base64 ${key.base64}` : key;

function pathOf(key, route = 'kv') {
  if (isBytes(key)) {
    const bytes = Array.from(atob(key.base64), (c) => c.charCodeAt(0));
    return `v1/${route}/` + bytes.map((b) => '%' + b.toString(16).padStart(2, '0')).join('');
  }
  if (key === '.' || key === '..') throw new Error('a browser cannot request this key; use the kv739 command');
  return `v1/${route}/` + encodeURIComponent(key);
}

// What is in the form: the key as the server has it, and the version that was
// read. No version: the key did not exist then.
let current = {key: null, version: null, expiresAt: null};
let nextPage = null;

function say(text, isError = false) {
  $('outcome').textContent = text;
  $('outcome').classList.toggle('error', isError);
}

// `ms` is undefined for a key that does not expire.
const deadlineOf = (ms) => ms === undefined ? null : Date.now() + ms;
const expiryOf = (response) => deadlineOf(response.headers.has('KV739-TTL') ? parseInt(response.headers.get('KV739-TTL'), 10) : undefined);

function timeLeft(deadline) {
  const seconds = Math.max(0, Math.ceil((deadline - Date.now()) / 1000));
  const [size, unit] = [[86_400, 'd'], [3600, 'h'], [60, 'min']].find(([n]) => seconds >= 2 * n) ?? [1, 's'];
  return `${Math.round(seconds / size)} ${unit}`;
}

function showExpiry() {
  const {version, expiresAt} = wanted();
  let text = version === null ? '' : '(none)';
  if (expiresAt !== null) text = expiresAt > Date.now() ? `(${timeLeft(expiresAt)} left)` : '(expired, unless renewed)';
  $('expires').textContent = text;
  $('set-ttl').disabled = version === null;
  $('remove-ttl').disabled = expiresAt === null;
}

function setCurrent(key, version, expiresAt = null) {
  current = {key, version, expiresAt};
  $('delete').disabled = version === null;
  showExpiry();
  for (const button of $('list').querySelectorAll('button')) {
    button.toggleAttribute('aria-current', button.textContent === nameOf(key));
  }
}

async function findKeys(cursor) {
  const query = new URLSearchParams({prefix: $('prefix').value, keys_only: 'true', limit: '100'});
  if (cursor) query.set('cursor', cursor);
  try {
    const page = await getJson('v1/scan?' + query);
    if (!cursor) $('list').replaceChildren();
    for (const {key} of page.entries) {
      const item = element('li');
      const button = element('button', nameOf(key), {type: 'button'});
      button.addEventListener('click', () => read(key));
      item.append(button);
      $('list').append(item);
    }
    nextPage = page.cursor;
    $('more').hidden = nextPage === null;
    const shown = $('list').children.length;
    $('found').textContent = count(shown, 'key') + (nextPage === null ? '' : ' so far');
  } catch (error) {
    $('found').textContent = error.message;
  }
}

// The text of a value that a text field gives back as it was, or null.
function editableText(bytes) {
  try {
    const text = new TextDecoder('utf-8', {fatal: true, ignoreBOM: true}).decode(bytes);
    return /[\0\r]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

function showValue(text) {
  $('value').value = text === null ? '' : text;
  $('value').disabled = text === null;
  $('write').disabled = text === null;
}

async function read(key) {
  $('key').value = nameOf(key);
  $('download').hidden = true;
  $('ttl').value = '';
  try {
    const response = await request(pathOf(key));
    if (response.status === 404) {
      setCurrent(key, null);
      showValue('');
      return say('This key does not exist. Click Write to create it.');
    }
    if (!response.ok) throw new Error(await problemOf(response));
    const bytes = await response.arrayBuffer();
    const text = editableText(bytes);
    setCurrent(key, response.headers.get('ETag'), expiryOf(response));
    showValue(text);
    $('download').href = pathOf(key);
    $('download').hidden = false;
    say(`${count(bytes.byteLength, 'byte')}, version ${current.version.replaceAll('"', '')}` +
        (text === null ? '. The value is not plain text; download it to view it.' : ''));
  } catch (error) {
    say(error.message, true);
  }
}

// The key of the form, with its version if it was read.
function wanted() {
  const name = $('key').value;
  return current.key !== null && name === nameOf(current.key) ? current : {key: name, version: null, expiresAt: null};
}

$('find').addEventListener('submit', (event) => {
  event.preventDefault();
  findKeys(null);
});
$('more').addEventListener('click', () => findKeys(nextPage));
$('read').addEventListener('click', () => {
  if ($('key').reportValidity()) read(wanted().key);
});
$('key').addEventListener('input', () => {
  showValue($('value').disabled ? '' : $('value').value);
  $('delete').disabled = wanted().version === null;
  $('download').hidden = true;
  showExpiry();
});

// The query that gives a write the time to live of the form. A put without one
// would remove it, so an empty field stands for the time that is left now.
async function ttlQuery(key, version) {
  let ttl = $('ttl').value.trim();
  if (ttl === '' && version !== null) {
    const response = await request(pathOf(key));
    if (!response.ok && response.status !== 404) throw new Error(await problemOf(response));
    ttl = response.headers.get('KV739-TTL') ?? '';
  }
  return ttl === '' || ttl === 'off' ? '' : '?' + new URLSearchParams({ttl});
}

// After a write: the server has parsed the time to live, so it reports what is left.
async function showWritten(key, version, expires) {
  const response = expires ? await request(pathOf(key)).catch(() => null) : null;
  $('ttl').value = '';
  if (response?.status === 404) setCurrent(key, null);
  else setCurrent(key, version, response && expiryOf(response));
}

async function touch(ttl) {
  const {key, version} = wanted();
  if (ttl === '') return say('Enter a time to live, such as 30s.', true);
  try {
    const response = await request(`${pathOf(key, 'touch')}?${new URLSearchParams({ttl})}`,
                                   {method: 'POST', headers: {'If-Match': version}});
    if (response.status === 412) {
      return say('The key has changed or expired since you read it. Read it again first.', true);
    }
    if (!response.ok) throw new Error(await problemOf(response));
    await showWritten(key, version, ttl !== 'off');
    say(ttl === 'off' ? 'The time to live was removed.' : 'The time to live was set.');
  } catch (error) {
    say(error.message, true);
  }
}
$('set-ttl').addEventListener('click', () => touch($('ttl').value.trim()));
$('remove-ttl').addEventListener('click', () => touch('off'));

$('edit').addEventListener('submit', async (event) => {
  event.preventDefault();
  const {key, version} = wanted();
  try {
    const query = await ttlQuery(key, version);
    const response = await request(pathOf(key) + query, {
      method: 'PUT',
      headers: version === null ? {'If-None-Match': '*'} : {'If-Match': version},
      body: $('value').value,
    });
    if (response.status === 412) {
      return say('The key already exists or has changed since you read it. Read it again before you write.', true);
    }
    if (!response.ok) throw new Error(await problemOf(response));
    await showWritten(key, response.headers.get('ETag'), query !== '');
    say('Written.');
  } catch (error) {
    say(error.message, true);
  }
});

$('delete').addEventListener('click', () => ask(
    `Delete the key ${nameOf(wanted().key)}? This cannot be undone.`, 'Delete key', deleteKey));

async function deleteKey() {
  const {key, version} = wanted();
  try {
    const response = await request(pathOf(key), {method: 'DELETE', headers: {'If-Match': version}});
    if (response.status === 412) {
      return say('The key has changed since you read it. Read it again before you delete it.', true);
    }
    if (!response.ok) throw new Error(await problemOf(response));
    setCurrent(key, null);
    showValue('');
    $('download').hidden = true;
    say('Deleted.');
    findKeys(null);
  } catch (error) {
    say(error.message, true);
  }
}

// ---- live view ----

const LIVE_KEYS = 1000;
const LIVE_REMOVED = 20;  // deleted and expired keys that stay in the table
const PREVIEW = 200;  // characters of a value
// The server repeats a warning sooner while its cause lasts.
const WARNING_MS = 15000;
let stream = null;
let warningTimer = null;
let liveSynced = false;
const liveKeys = new Map();  // by the key's JSON: {row, expiresAt}
const removedRows = new Map();

function showLive(text, isCurrent) {
  if ($('live-state').textContent !== text) $('live-state').textContent = text;
  $('live-table').classList.toggle('outdated', !isCurrent);
}

const showLiveCount = () => showLive(liveSynced ? `Watching ${count(liveKeys.size, 'key')}.` : 'Listing the keys.', liveSynced);

function stopLive(text) {
  clearTimeout(warningTimer);
  stream?.close();
  stream = null;
  $('live-stop').disabled = true;
  showLive(text, false);
}

function clearLive() {
  liveSynced = false;
  liveKeys.clear();
  removedRows.clear();
  $('live-keys').replaceChildren();
}

function liveRow(event, expiresAt) {
  const value = nameOf(event.value ?? '');
  const row = element('tr', undefined, event.value === undefined ? {class: 'removed'} : {});
  row.append(element('td', nameOf(event.key)),
             element('td', value.length > PREVIEW ? `${value.slice(0, PREVIEW)}…` : value),
             element('td', expiresAt === null ? '' : timeLeft(expiresAt)),
             element('td', event.listed ? '' : `${event.type}, ${new Date().toLocaleTimeString()}`));
  return row;
}

// The latest change is at the top.
function showChange(event) {
  const id = JSON.stringify(event.key);
  (liveKeys.get(id)?.row ?? removedRows.get(id))?.remove();
  liveKeys.delete(id);
  removedRows.delete(id);
  const expiresAt = deadlineOf(event.ttl_ms);
  const row = liveRow(event, expiresAt);
  $('live-keys').prepend(row);
  if (event.value !== undefined) liveKeys.set(id, {row, expiresAt});
  else removedRows.set(id, row);
  if (removedRows.size > LIVE_REMOVED) {
    const [[oldest, oldestRow]] = removedRows;
    oldestRow.remove();
    removedRows.delete(oldest);
  }
}

function onLiveEvent(event) {
  if (event.type === 'reset') clearLive();
  else if (event.type === 'synced') liveSynced = true;
  else showChange(event);
  if (liveKeys.size > LIVE_KEYS) stopLive(`Stopped: more than ${LIVE_KEYS} keys have this prefix. Enter a longer one.`);
  else showLiveCount();
}

// EventSource does not tell why the server rejected it, but a long poll does.
async function explainLiveFailure(prefix) {
  stopLive('Stopped: the connection failed. Click Watch to retry.');
  try {
    await getJson('v1/watch?' + new URLSearchParams({prefix}));
  } catch (error) {
    if (stream === null) stopLive(`Stopped: ${error.message}`);
  }
}

function startLive(prefix) {
  stopLive('Connecting.');
  clearLive();
  $('live-table').hidden = false;
  $('live-stop').disabled = false;
  stream = new EventSource('v1/watch?' + new URLSearchParams({prefix, list: 'true'}));
  stream.addEventListener('open', showLiveCount);
  stream.addEventListener('message', ({data}) => onLiveEvent(JSON.parse(data)));
  stream.addEventListener('warning', ({data}) => {
    showLive(`Delayed: ${JSON.parse(data).message}`, false);
    clearTimeout(warningTimer);
    warningTimer = setTimeout(showLiveCount, WARNING_MS);
  });
  stream.addEventListener('error', ({data}) => {
    clearTimeout(warningTimer);
    if (data) stopLive(`Stopped: ${JSON.parse(data).message}`);
    else if (stream.readyState === EventSource.CLOSED) explainLiveFailure(prefix);
    else showLive('The connection was lost; reconnecting.', false);
  });
}

function showCountdowns() {
  showExpiry();
  for (const {row, expiresAt} of liveKeys.values()) {
    if (expiresAt !== null) row.cells[2].textContent = timeLeft(expiresAt);
  }
}

$('watch').addEventListener('submit', (event) => {
  event.preventDefault();
  startLive($('live-prefix').value);
});
$('live-stop').addEventListener('click', () => stopLive('Stopped.'));

refresh();
findKeys(null);
setInterval(showCountdowns, 1000);
setInterval(refresh, REFRESH_MS);
setInterval(showAge, 1000);
document.addEventListener('visibilitychange', refresh);
