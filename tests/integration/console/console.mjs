// console.mjs SERVER STEP...: uses a server's console as a person does. STEPS at the end of this
// file lists the steps; a step's arguments follow its name. Exits with status 77 without a browser.
import assert from 'node:assert/strict';
import {createServer} from 'node:http';
import {click, command, find, loggedErrors, open, press, quit, resized, run, shows, showsAll, texts, type, until} from './browser.mjs';
import {carefulEditing} from './console_keys.mjs';
import {api, base, batch, get, getJson, kv, put, useToken, visit} from './console_site.mjs';

const words = process.argv.slice(3);
const VIEWS = ['overview', 'servers', 'groups', 'keys', 'namespaces', 'events', 'backups'];
const HEALTHY = /^All \d+ servers are up$/;
const [LEFT, RIGHT] = ['\uE012', '\uE014'];

// Moves the page's clock, as when the computer has slept.
const ADVANCE = 'const now = Date.now; Date.now = () => now() + arguments[0];' +
    'document.dispatchEvent(new Event("visibilitychange"));';

async function overview() {
  await visit('overview');
  await shows('#headline-text', HEALTHY);
  await shows('#meaning', 'Every group can lose');
  await shows('#tiles .tile', /^Keys\s+~?\d/);
  await shows('#tiles .tile', /^Lowest free disk\s+[\d.,]+ .iB/);
  await shows('#history .readout', /in use [\d.,]+ .iB/);
  await shows('#history .axis.times text', /\d\d.\d\d/);
}

async function servers() {
  const names = (await getJson('/v1/status')).servers.map(({server}) => server)
      .sort(new Intl.Collator('en', {numeric: true}).compare);
  const rows = '#servers tbody th a';
  await visit('servers');
  await showsAll(rows, names);
  await shows('#servers td[data-label=Memory]', /\d .iB/);
  await shows('#servers td[data-label=Version]', /^\d+\.\d+/);
  await click('#servers thead [data-key=server]');
  await click('#servers thead [data-key=server]');
  await showsAll(rows, [...names].reverse());

  await type('#server-filter', names[1]);
  await showsAll(rows, [names[1]]);
  const kept = await command('POST', '/execute/async', {args: [rows], script: `
      const [rows, done] = arguments;
      const link = document.querySelector(rows);
      link.focus();
      getSelection().selectAllChildren(link);
      import('./sources.js').then(({status}) => status.load())
          .then(() => done([document.activeElement === link, String(getSelection())]));`});
  assert.deepEqual(kept, [true, names[1]], 'a refresh lost the focus or the selection');

  await click(rows);
  await shows('#server h2', names[1]);
  await shows('#server tbody', /leader|follower/);
  await command('POST', '/back', {});
  await showsAll(rows, [names[1]]);
  await command('POST', '/refresh', {});
  await showsAll(rows, [names[1]]);
  await showsAll('#server-filter', [names[1]]);
}

async function groups() {
  await visit('groups');
  await shows('#groups tbody tr', /Group 0\s+serving[^]*4,096/);
  await find('#slot-map .color0');
  await press('#slot-map', RIGHT + RIGHT);
  await shows('#slot', 'Slot 1 is in group 0.');
  await click('#groups tbody th a');
  await shows('#slot-legend', 'Group 0 has slots 0–4095');
  await click('#check');
  await shows('#check-result', 'all replicas are equal');
}

async function balancing() {
  const state = async () => (await getJson('/v1/status')).balancing;
  await visit('groups');
  await shows('#balancing', 'Pause');
  await click('#balancing');
  await shows('#balancing', 'Resume');
  await showsAll('#balance-state, #balance-outcome', ['Balancing is paused.', '']);
  await until('the planner has paused', state, ({note}) => note.includes('paused'));
  await click('#balancing');
  await shows('#balancing', 'Pause');
  assert.doesNotMatch((await texts('#balance'))[0], /paused/);
  assert.equal((await state()).state, 'on');
}

async function namespaces() {
  await visit('namespaces');
  await shows('#namespaces', 'This cluster has no namespace');
  const prefix = '<b>limited/';
  await put(`${prefix}a`, 'one');
  const added = await api('/v1/namespaces/limited',
      {method: 'PUT', body: JSON.stringify({prefix, sorted: true, max_keys: 1})});
  assert.equal(added.status, 204);
  await until('the namespace is full', () => getJson('/v1/namespaces/limited'),
      ({full, index}) => full && index === 'ready');
  await click('#refresh');
  await shows('#namespaces tbody tr', /limited\s+full\s+<b>limited\/\s+1\s+of 1[^]*no quota[^]*ready/);
  await find('#namespaces .meter.bad');
  await api(kv(`${prefix}a`), {method: 'DELETE'});
  await until('it has space again', () => getJson('/v1/namespaces/limited'), ({full}) => !full);
  await api('/v1/namespaces/limited', {method: 'PATCH', body: JSON.stringify({max_keys_per_second: 500})});
  await api(kv(`${prefix}a`));
  await click('#refresh');
  await shows('#namespace-load tbody', /limited\s+[\d.]+\s+at most 500 per server/);
}

async function events() {
  await visit('events');
  await click('#events [aria-label=Type] [data-key=leader]');
  await until('only events of the type leader are shown', () => texts('#events .tag'),
      (tags) => tags.length > 0 && tags.every((tag) => tag === 'leader'));
  await type('#event-filter', 'zzz');
  await shows('#events', 'No event matches');
  await click('#show-slow');
  await shows('#events', /No slow requests|Where the time went/);
}

async function backups() {
  await visit('backups');
  await shows('#backups', 'This cluster has no backup');
}

const phone = () => resized(390, 844, async () => {
  for (const view of VIEWS) {
    await visit(view);
    const overflowing = () => run('return [document.documentElement, ...document.querySelectorAll(".scroll")]' +
        '.filter((e) => e.scrollWidth > e.clientWidth).length');
    await until(`the view ${view} fits a phone`, overflowing, (n) => n === 0);
  }
});

async function valueViews() {
  await put('view/json', '{"id":12345678901234567890,"a,b":[]}');
  await batch([{op: 'set', key: 'view/hash', value: '\x01\x04name\x03<b>', hash: true}]);
  for (const [key, view] of [['view/json', /^\{\s+"id": 12345678901234567890,\s+"a,b": \[\]\s+\}$/], ['view/hash', '"name" "<b>"']]) {
    await type('#key', key);
    await click('#read');
    await shows('#value-view', view);
  }
}

// tests/redis/stored_collections.py has stored these keys.
async function elements() {
  await visit('keys');
  await type('#key', 'c/z');
  await click('#read');
  await shows('#about', /^A zset with 500 elements/);
  await click('#later-elements');
  await shows('#value-view', /^100\s+"101" "101"/);
  await click('#earlier-elements');
  await shows('#value-view', /^0\s+"1" "1"/);
  await type('#prefix', 'c/');
  await click('#find button');
  await showsAll('#list .key', ['k'.repeat(4094), 'z']);
  await click('#list .key');
  await shows('#about', /^A string with 1 element/);
}

async function folders() {
  await Promise.all([put('shop/b', '1'), put('shop/a', '22'), put('shop/orders/1', 'x'), put('shop/orders/2', 'y'),
                     api('/v1/kv/shop/%ff/%fe', {method: 'PUT', body: new Uint8Array([255])})]);
  await type('#prefix', 'shop/');
  await click('#find button');
  await showsAll('#list .key', ['a', 'b', 'orders/', 'base64 /y8=']);
  await click('#list li:nth-child(4) a');
  await showsAll('#list .key', ['base64 /g==']);
  await click('#list a');
  await shows('#about', 'cannot be edited as text');
  await shows('#value-view', /^0000 +ff +\.$/);
  await click('#crumbs li:nth-child(2) a');
  await shows('#list a', /orders\/\s+2 keys/);
  await click('#list .folder');
  await showsAll('#crumbs a', ['All keys', 'shop/', 'orders/']);
  await command('POST', '/back', {});
  await click('#browser [data-key=flat]');
  await shows('#found', '5 keys');
  await click('#browser [data-key=""]');
}

async function paging() {
  const names = Array.from({length: 502}, (_, i) => String(1000 + i));
  await batch([...names, '2/x'].map((name) => ({op: 'set', key: `many/${name}`, value: ''})));
  await type('#prefix', 'many/');
  await click('#find button');
  await shows('#found', '500 keys so far');
  await click('#more');
  await shows('#found', '1 folder and 502 keys, listed');
  assert.deepEqual(await run('return [...document.querySelectorAll("#list .key")].map((e) => e.textContent)'), [...names, '2/']);
}

async function editing() {
  const key = 'console <img src=x onerror="window.stolen = 1">';
  await put(key, 'one');
  await type('#prefix', 'console <');
  await click('#find button');
  await showsAll('#list .key', [key]);
  await click('#list a');
  await showsAll('#value', ['one']);

  await type('#value', 'two');
  await visit('backups');
  await visit('keys');
  await click('#write');
  await shows('#outcome', 'Written.');
  assert.equal(await get(key), 'two');

  await put(key, 'three');  // Another client was faster.
  await type('#value', 'four');
  await click('#write');
  await shows('#outcome', 'has changed since you read it');
  await click('#discard');
  await showsAll('#value', ['three']);
  await put(key, 'five');
  await click('#delete');
  await click('#question-yes');
  await shows('#outcome', 'has changed since you read it');
  assert.equal(await get(key), 'five', "another client's value was lost");

  await showsAll('#value', ['five']);
  await click('#delete');
  await click('#question button[value=no]');
  assert.equal(await get(key), 'five', 'deleted after a no');
  await click('#delete');
  await click('#question-yes');
  await shows('#outcome', 'Deleted.');
  await shows('#found', '0 keys');
  assert.equal(await get(key), null);
}

async function timeToLive() {
  const key = 'live/<b>a</b>';
  await type('#live-prefix', 'live/');
  await click('#live-start');
  await shows('#live-state', 'Watching');
  await api(`${kv(key)}?ttl=3h`, {method: 'PUT', body: 'one'});
  await shows('#live-changes tr', /live\/<b>a<\/b>\s+put\s+one\s+3 h/);

  await type('#key', key);
  await click('#read');
  await shows('#expires', '3 h left');
  await type('#value', 'two');
  await click('#write');
  await shows('#live-changes tr', /live\/<b>a<\/b>\s+put\s+two\s+3 h/);
  await shows('#outcome', 'Written.');
  await click('#remove-ttl');
  await shows('#expires', 'none');
  assert.equal((await api(kv(key))).headers.get('KV739-TTL'), null);
  await type('#ttl', 'soon');
  await click('#set-ttl');
  await shows('#outcome', 'such as 500ms');
  await type('#ttl', '7d');
  await click('#set-ttl');
  await shows('#expires', '7 d left');

  await api(`${kv('live/session')}?ttl=50ms`, {method: 'PUT', body: 'x'});
  await shows('#live-changes', 'expired');
}

async function keys() {
  await visit('keys');
  await valueViews();
  await folders();
  await paging();
  await editing();
  await timeToLive();
  assert.ok(await run('return window.stolen === undefined'), 'a key was taken for a part of the page');
}

// `token` belongs to "ann", who may write only under shop/.
async function signIn(token) {
  await put('shop/a', '22');
  await open(`${base}/#/overview`);
  await shows('#who', 'Not signed in');
  await click('#who');
  await type('#token', 'wrong');
  await click('#sign-in button');
  await shows('#sign-in-error', 'Unknown token');
  await type('#token', token);
  await click('#sign-in button');
  await shows('#who', 'ann');
  await visit('events');
  await shows('#events-note', 'Not shown');
  await visit('groups');
  await shows('#hot-keys-note', 'Not shown');
  await shows('#summary', HEALTHY);
  await visit('keys');
  await showsAll('#list .key', ['shop/']);
  await click('#list a');
  await shows('#list .keys', 'a');
  await type('#live-prefix', 'other/');
  await click('#live-start');
  await shows('#live-state', 'Stopped: ');
  await click('#who');
  await shows('#identity', 'writer of shop/');
  await click('#sign-out');
  await shows('#who', 'Not signed in');
}

// The last steps of signing in from another host. Later steps act with this token of the admin "ann".
async function operator(token) {
  useToken(token);
  await until('the server knows the token', () => api('/v1/status'), ({ok}) => ok);
  await shows('#headline-text', 'Sign in to see this cluster');
  await click('#headline button');
  await type('#token', token);
  await click('#sign-in button');
  await shows('#who', 'ann');
}

// Runs `use` with the page served by a relay. Its `answers` replace those of the server, by path.
async function withRelay(use) {
  const relay = {answers: {}, requests: [], hangs: false};
  const server = createServer(async (request, response) => {
    const path = request.url.split('?')[0];
    relay.requests.push(`${request.method} ${path}`);
    if (relay.hangs) return;
    const [status, json] = relay.answers[path] ?? [];
    if (status) return response.writeHead(status).end(JSON.stringify(json));
    const answer = await fetch(base + request.url);
    response.writeHead(answer.status, {'Content-Type': answer.headers.get('Content-Type')});
    response.end(Buffer.from(await answer.arrayBuffer()));
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  try {
    await open(`http://127.0.0.1:${server.address().port}/`);
    await shows('#headline-text', HEALTHY);
    await use(relay);
  } finally {
    await open(`${base}/`);
    server.close();
    server.closeAllConnections();
  }
}

async function gapsStayGaps(relay) {
  const point = (seconds, reads) =>
    ({unix_ms: 1_800_000_000_000 + seconds * 1000, reads_per_second: reads, writes_per_second: 0});
  relay.answers['/v1/history'] = [200, {interval_seconds: 10, points: [point(0, 1), point(10, 2), point(60, 3), point(70, 4)]}];
  await click('#refresh');
  await shows('#history .readout', 'reads 4');
  assert.equal(await run('return document.querySelector("#history .line").getAttribute("d").match(/M/g).length'), 2);
  await press('#history .plot svg', LEFT);
  await shows('#history .readout', 'reads 3');
  await press('#history .plot svg', LEFT);
  await shows('#history .readout', 'reads –');
}

async function movesAreMarked(relay) {
  const moves = [{id: 7, from: 0, to: 1, slots: [0, 1], cancelled: false, begun: true, bytes: 2048, done: 0.5, phase: 'copying'}];
  relay.answers['/v1/status'] = [200, {...await getJson('/v1/status'), moves}];
  await visit('groups');
  await click('#refresh');
  await find('#moving path');
  await press('#slot-map', RIGHT);
  await shows('#slot', 'It is moving to group 1.');
  relay.answers['/v1/moves/7'] = [503, {message: 'no leader'}];
  await click('.moves button');
  await click('#question-yes');
  await shows('#balance-outcome', 'No leader.');

  relay.answers['/v1/moves/7'] = [200, {}];
  await click('.moves button');
  moves[0].cancelled = true;
  await click('#question-yes');
  await shows('.moves', 'cancelling');
  await until('the move is cancelled again', () => relay.requests.filter((one) => one === 'DELETE /v1/moves/7').length === 2);
  moves.pop();
  await click('#refresh');
  await until('the card forgets the move', () => texts('#balance'), ([text]) => !/cancel|leader/i.test(text));
}

async function olderServers(relay) {
  const isNew = (name) => /^(headline|zones?|keys|keys_exact|bytes|(disk|data|memory)_.*)$/.test(name);
  const status = JSON.stringify(await getJson('/v1/status'), (name, value) => isNew(name) ? undefined : value);
  relay.answers['/v1/status'] = [200, JSON.parse(status)];
  await visit('servers');
  await click('#refresh');
  await shows('#servers td[data-label=Memory]', /^–$/);
  await shows('#summary', HEALTHY);
  assert.doesNotMatch((await texts('body'))[0], /undefined|null|NaN/);
}

async function incompleteListing(relay) {
  relay.answers['/v1/folders'] = [200, {folders: [{name: 'a/', keys: 9, exact: false}], keys: [], complete: false, cursor: null}];
  await visit('keys');
  await shows('#found', 'This list is incomplete');
  await shows('#list', 'at least 9 keys');
  await click('#browser [data-key=flat]');
  await shows('#found', /^\d+ keys( so far|, listed)/);
  await click('#browser [data-key=""]');
}

async function onlyWhatIsVisiblePolls(relay) {
  await visit('events');
  await find('#events .tag');
  // Counted in the page, because a request that has just left may not have reached the relay.
  const polled = (hidden) => run(`
      const [paths, fetchNow] = [[], fetch];
      Object.defineProperty(document, 'hidden', {value: arguments[1], configurable: true});
      window.fetch = (path, options) => paths.push(path) && fetchNow(path, options);
      ${ADVANCE}
      window.fetch = fetchNow;
      return paths.filter((path) => !/status|whoami/.test(path));`, 11_000, hidden);
  assert.deepEqual(await polled(true), []);
  assert.deepEqual(await until('the visible view polls', () => polled(false), (paths) => paths.length > 0), ['v1/events']);

  relay.answers['/v1/events'] = [403, {message: 'needs the role reader'}];
  await click('#refresh');
  await shows('#events-note', 'needs the role reader');
  await shows('#summary', HEALTHY);
  assert.deepEqual(await polled(false), [], 'a rejected request was repeated');
}

async function hungServer(relay) {
  await visit('overview');
  await shows('#headline-text', HEALTHY);
  assert.equal(await run(`${ADVANCE} return document.getElementById('headline-text').textContent`, 60_000),
      'The state shown is out of date');
  await shows('#headline-text', HEALTHY);

  relay.hangs = true;
  await run('window.timeout = AbortSignal.timeout; AbortSignal.timeout = (ms) => timeout.call(AbortSignal, ms / 8)');
  await click('#refresh');
  await shows('#headline-text', 'This server is not responding');
  await shows('#age', /updated [1-9]\d* s ago/);
  assert.match(await run('return getComputedStyle(document.getElementById("tiles")).filter'), /grayscale/);
  await run('AbortSignal.timeout = timeout');
  relay.hangs = false;
  await click('#refresh');
  await shows('#headline-text', HEALTHY);
}

const faults = () => withRelay(async (relay) => {
  for (const check of [gapsStayGaps, movesAreMarked, olderServers, incompleteListing, onlyWhatIsVisiblePolls, hungServer]) {
    await check(relay);
    relay.answers = {};
  }
});

async function down(server) {
  await shows('#headline-text', '1 server is down');
  await shows('#meaning', 'Every group can lose 1 server');
  await shows('#headline', `kv739 server start ${server}`);
  await visit('servers');
  await shows('#servers tbody tr:first-child th', server);
  await shows('#servers tbody tr:first-child .state', 'down');
  await visit('groups');
  await shows('#groups .member.bad', `${server} down`);
}

// The two servers were the majority of a group.
async function outage(first, second) {
  await until('slots are not served', () => getJson('/v1/status'), (status) => status.unserved_slots > 0);
  await click('#refresh');
  await shows('#meaning', 'Outage');
  await until('the first problem names both servers', () => texts('#headline li'),
      ([problem]) => problem.includes(first) && problem.includes(second));
  await shows('#tiles .tile', /^Requests per second[^]*requests are failing$/);
  assert.doesNotMatch((await texts('#tiles'))[0], /0 errors|no slots are moving/);
}

async function look(view, text) {
  await visit(view);
  await shows('main', text);
}

const STEPS = {
  elements, overview, servers, groups, balancing, keys, 'careful-editing': carefulEditing, namespaces, events, backups, phone,
  'sign-in': signIn, operator, faults, down, outage, look,
};
// The steps cause these responses.
const EXPECTED_ERRORS = /status of (401|403|412|503)|v1\/kv\/.*status of (404|409)|ttl=(soon|60)/;

try {
  await open(`${base}/`);
  while (words.length > 0) {
    const step = STEPS[words.shift()];
    await step(...words.splice(0, step.length));
  }
  assert.deepEqual((await loggedErrors()).filter((message) => !EXPECTED_ERRORS.test(message)), [], 'the page has errors');
} finally {
  await quit();
}
