// console.mjs HOST:PORT STEP [DIR]: uses the console of a server as a person
// does, in Debian's Chromium. STEP: `keys` finds, changes, watches and deletes
// keys, `steer` pauses balancing, `look TEXT` waits until the page says so, `faults`
// gives the page rejections and a server that hangs. With DIR a picture of the
// page is left there. Exit code 77 without ChromeDriver.
import {spawn} from 'node:child_process';
import {existsSync, writeFileSync} from 'node:fs';
import {createServer} from 'node:http';

const [address, step, ...rest] = process.argv.slice(2);
const base = `http://${address}`;
if (!existsSync('/usr/bin/chromedriver')) {
  console.log('skipped: the package chromium-driver is not installed');
  process.exit(77);
}

const driver = spawn('/usr/bin/chromedriver', ['--port=0'], {stdio: ['ignore', 'pipe', 'ignore']});
process.on('exit', () => driver.kill());
const port = await new Promise((resolve, reject) => {
  let said = '';
  driver.stdout.on('data', (data) => {
    said += data;
    const found = said.match(/successfully on port (\d+)/);
    if (found) resolve(found[1]);
  });
  driver.on('exit', () => reject(new Error(`chromedriver ended: ${said}`)));
});

let session = '';
async function command(method, path, body) {
  const response = await fetch(`http://localhost:${port}/session${session}${path}`, {
    method, body: body && JSON.stringify(body),
  });
  const {value} = await response.json();
  if (!response.ok) throw new Error(`${path}: ${value.message}`);
  return value;
}
const made = await command('POST', '', {capabilities: {alwaysMatch: {
  'goog:loggingPrefs': {browser: 'ALL'},
  'goog:chromeOptions': {
    binary: '/usr/bin/chromium',
    args: ['--headless=new', '--no-sandbox', '--disable-dev-shm-usage', '--window-size=1280,1800'],
  },
}}});
session = `/${made.sessionId}`;

const run = (script, ...args) => command('POST', '/execute/sync', {script, args});
async function find(selector) {
  return Object.values(await command('POST', '/element', {using: 'css selector', value: selector}))[0];
}
const click = async (selector) => command('POST', `/element/${await find(selector)}/click`, {});
async function type(selector, text) {
  const element = await find(selector);
  await command('POST', `/element/${element}/clear`, {});
  await command('POST', `/element/${element}/value`, {text});
}
// Until the script gives what `good` takes.
async function wait(what, script, good) {
  let seen;
  for (const end = Date.now() + 60_000; Date.now() < end;) {
    seen = await run(script);
    if (good(seen)) return seen;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  throw new Error(`${what}: ${JSON.stringify(seen)}`);
}
const text = (id) => `return document.getElementById('${id}').textContent`;
const says = (id, word) => wait(`#${id} must say "${word}"`, text(id), (seen) => seen.includes(word));
const must = (good, what) => {
  if (!good) throw new Error(what);
};

const kv = (key) => `${base}/v1/kv/${encodeURIComponent(key)}`;
const put = (key, body) => fetch(kv(key), {method: 'PUT', body});
const get = async (key) => {
  const response = await fetch(kv(key));
  return response.ok ? response.text() : null;
};

async function keys() {
  const key = 'console <img src=x onerror="window.stolen = 1">';
  await put(key, 'one');
  await type('#prefix', 'console <');
  await click('#find button');
  await says('found', '1 key');
  await click('#list button');
  await wait('the value is shown', "return document.getElementById('value').value", (seen) => seen === 'one');

  await type('#value', 'two');
  await click('#write');
  await says('outcome', 'Written.');
  must(await get(key) === 'two', 'the value was not written');

  await put(key, 'three');  // somebody was faster
  await type('#value', 'four');
  await click('#write');
  await says('outcome', 'has changed since you read it');
  must(await get(key) === 'three', "somebody's value was overwritten");
  await click('#delete');
  await click('#question-yes');
  await says('outcome', 'before you delete it');
  must(await get(key) === 'three', "somebody's key was deleted");

  await click('#read');
  await wait('the new value is shown', "return document.getElementById('value').value", (seen) => seen === 'three');
  await click('#delete');
  await click('#question button[value=no]');
  must(await get(key) === 'three', 'deleted after a no');
  await click('#delete');
  await click('#question-yes');
  await says('outcome', 'Deleted.');
  must(await get(key) === null, 'the key is still there');
  must(await run('return window.stolen === undefined'), 'a key was taken for a part of the page');
  await timeToLive();
}

async function timeToLive() {
  const key = 'live/<b>a</b>';
  const ttl = async () => (await fetch(kv(key))).headers.get('KV739-TTL');
  await fetch(`${kv(key)}?ttl=3h`, {method: 'PUT', body: 'one'});
  await put('live/config', '{"retries": 3}');
  await type('#live-prefix', 'live/');
  await click('#live-start');
  await says('live-state', 'Watching 2 keys');
  await says('live-keys', `${key}one3 h`);

  await type('#key', key);
  await click('#read');
  await says('expires', '3 h left');
  await type('#value', 'two');
  await click('#write');
  await says('live-keys', `${key}two3 h`);
  await says('outcome', 'Written.');
  await click('#remove-ttl');
  await says('expires', 'none');
  must(await ttl() === null, 'the time to live was not removed');
  await type('#ttl', 'soon');
  await click('#set-ttl');
  await says('outcome', 'such as 500ms');
  await type('#ttl', '7d');
  await click('#set-ttl');
  await says('expires', '7 d left');

  await fetch(`${kv('live/session')}?ttl=50ms`, {method: 'PUT', body: 'x'});
  await says('live-keys', 'expired');
  await says('live-state', 'Watching 2 keys');
}

async function steer() {
  await wait('there is a button', text('balancing'), (seen) => seen === 'Pause');
  await click('#balancing');
  await says('balancing', 'Resume');
  await says('balance-note', 'paused');
  await click('#balancing');
  await says('balancing', 'Pause');
  await click('#check');
  await says('check-result', 'all replicas are equal');
}

// The page comes through a relay that answers as a server does to a caller with
// a prefix, and later not at all.
async function faults() {
  let hangs = false;
  const relay = createServer(async (request, response) => {
    if (hangs) return;
    if (['/v1/top', '/v1/events'].includes(request.url)) {
      return response.writeHead(403).end('{"message": "needs the role reader"}');
    }
    const answer = await fetch(base + request.url);
    response.writeHead(answer.status, {'Content-Type': answer.headers.get('Content-Type')});
    response.end(Buffer.from(await answer.arrayBuffer()));
  });
  await new Promise((resolve) => relay.listen(0, '127.0.0.1', resolve));
  try {
    await command('POST', '/url', {url: `http://127.0.0.1:${relay.address().port}/`});
    await says('load-note', 'needs the role reader');
    await says('events-note', 'needs the role reader');
    must((await run(text('verdict-text'))).includes('Every group can lose'), 'a rejection was shown as an outage');
    hangs = true;
    await run('refresh()');
    await says('verdict-text', 'This server is not responding');
    must(/updated ([89]|\d\d) s ago/.test(await run(text('age'))), 'the age of the state is not shown');
    hangs = false;
    await run('refresh()');
    await says('verdict-text', 'Every group can lose');
    // As after the computer has slept.
    must(await run(`updatedAt -= 60_000; showAge(); ${text('verdict-text')}`) === 'The state shown is out of date',
         'an old state is shown as current');
  } finally {
    await command('POST', '/url', {url: 'about:blank'});
    relay.close();
    relay.closeAllConnections();
  }
}

try {
  await command('POST', '/url', {url: `${base}/`});
  if (step === 'look') {
    const word = rest.shift();
    await wait(`the page must say "${word}"`, 'return document.body.innerText', (seen) => seen.includes(word));
  } else {
    await says('verdict-text', 'Every group can lose');
    await {keys, steer, faults}[step]();
  }
  if (rest[0]) {
    // So that there is something to see in the plots.
    if (step !== 'look') await new Promise((resolve) => setTimeout(resolve, 12_000));
    writeFileSync(`${rest[0]}/${step}.png`, Buffer.from(await command('GET', '/screenshot'), 'base64'));
  }
  const errors = (await command('POST', '/se/log', {type: 'browser'}))
      .filter(({level, message}) => level === 'SEVERE' && !/status of (403|404|412|503)|ttl=soon/.test(message));
  must(errors.length === 0, `the page has errors: ${JSON.stringify(errors)}`);
} finally {
  await command('DELETE', '').catch(() => {});
  driver.kill();
}
