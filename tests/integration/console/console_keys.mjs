// Steps of console.mjs that check that the Keys view loses no data and shows what is stored.
// console_hosts.py has stored the collections under w/, and added the namespace of brief/.
import assert from 'node:assert/strict';
import {ENTER, click, command, downloaded, open, press, resized, run, shows, showsAll, texts, type, until} from './browser.mjs';
import {api, base, batch, get, kv, put} from './console_site.mjs';

const BACKSPACE = '\uE003';

const elementsOf = async (key) => (await api(`/v1/elements/${key}`)).json();
const ttlOf = async (key) => (await api(kv(key), {method: 'HEAD'})).headers.get('KV739-TTL');
const bytesOf = async (key) => [...new Uint8Array(await (await api(kv(key))).arrayBuffer())];
const address = async () => Object.fromEntries(new URLSearchParams((await run('return location.hash')).split('?')[1]));
const setAll = (keys, value) => batch(keys.map((key) => ({op: 'set', key, value})));
const numbered = (prefix, count) => Array.from({length: count}, (_, i) => `${prefix}${1000 + i}`);

const isOnScreen = (selector) => run(`
    const element = document.querySelector(arguments[0]);
    const {left, top, bottom} = element.getBoundingClientRect();
    return [top + 3, bottom - 3].every((y) => element.contains(document.elementFromPoint(left + 10, y)));`, selector);

async function read(key) {
  await type('#key', key + ENTER);
  await shows('#about', /version|does not exist/);
  await showsAll('#outcome', ['']);
}

async function browse(prefix) {
  await type('#prefix', prefix + ENTER);
  await shows('#crumbs [aria-current]', prefix);
  await shows('#found', /\d keys?/);
}

const clickInList = (key) => click(`#list [data-key='keys ${JSON.stringify(key)}'] a`);

// Holds the page's requests with this method, as a stopped leader would, until the result is called.
async function hold(method) {
  await run(`
      const [method, fetchNow] = [arguments[0], window.fetch];
      const released = new Promise((resolve) => window.release = () => resolve(window.fetch = fetchNow));
      window.fetch = async (path, options) => {
        if ((options.method ?? 'GET') === method && path.startsWith('v1/kv/')) await released;
        return fetchNow(path, options);
      };`, method);
  return () => run('release()');
}

async function aTimeToLiveChangesNoValue() {
  await put('w/binary', new Uint8Array([0, 255]));
  for (const key of ['w/user', 'w/set', 'w/binary', 'w/large']) {
    const before = await elementsOf(key);
    await read(key);
    await press('#key', `x${BACKSPACE}`);
    await type('#ttl', `3h${ENTER}`);
    await shows('#outcome', 'The time to live was set.');
    await shows('#expires', '3 h left');
    const {ttl_ms: ttl, ...after} = await elementsOf(key);
    assert.deepEqual(after, before);
    assert.ok(ttl > 0);
  }
  await read('w/binary');
  await click('#remove-ttl');
  await shows('#expires', 'none');
  assert.equal(await ttlOf('w/binary'), null);
}

async function replacingNeedsAYes() {
  await read('w/user');
  await showsAll('#value, #write, #download', []);
  await click('#replace');
  await type('#value', 'text');
  await click('#write');
  await shows('#question-text', 'Replace the hash in w/user');
  await click('#question button[value=no]');
  assert.equal((await elementsOf('w/user')).type, 'hash');
  await click('#write');
  await click('#question-yes');
  await shows('#outcome', 'Written.');
  assert.equal(await get('w/user'), 'text');
  assert.ok(await ttlOf('w/user'), 'the write removed the time to live');
}

const everyCollectionHasPages = () => resized(1280, 800, async () => {
  const {elements} = await (await api('/v1/elements/w/hash?offset=100')).json();
  const secondPage = new RegExp(`^100 +"${elements[0][0]}" "12345678"`);
  await read('w/hash');
  await shows('#about', 'A hash with 3,000 elements');
  assert.ok(await isOnScreen('#later-elements'), 'Next is off the screen');
  await run('document.getElementById("value-view").scrollTop = 9999');
  await click('#later-elements');
  await shows('#value-view', secondPage);
  assert.equal(await run('return document.getElementById("value-view").scrollTop'), 0);
  await command('POST', '/refresh', {});
  await shows('#value-view', secondPage);
  await open(`${base}/#/keys?key=w/hash&offset=2950`);
  await showsAll('#pages > *', ['Elements 2,950–2,999', 'Previous']);
  await open(`${base}/#/keys?key=w/hash&offset=5000`);
  await shows('#pages', 'past the end');
  await click('#earlier-elements');
  await shows('#pages', '2,900–2,999');
});

async function theAddressHoldsTheView() {
  await Promise.all([put('cfg/k2', 'two'), put('cfg/k3', 'three')]);
  await browse('cfg/');
  await clickInList('cfg/k2');
  await showsAll('#value', ['two']);
  await type('#key', 'cfg/k3');
  await showsAll('#value, #write', []);
  await click('#read');
  await showsAll('#value', ['three']);
  await command('POST', '/back', {});
  await showsAll('#key, #value', ['cfg/k2', 'two']);
  await command('POST', '/forward', {});
  await showsAll('#key, #value', ['cfg/k3', 'three']);
  await type('#live-prefix', `cfg/${ENTER}`);
  await shows('#live-state', 'Watching');
  assert.deepEqual(await address(), {prefix: 'cfg/', key: 'cfg/k3', watch: 'cfg/', live: 'on'});
  await command('POST', '/refresh', {});
  await showsAll('#prefix, #key, #value, #live-prefix', ['cfg/', 'cfg/k3', 'three', 'cfg/']);
  await shows('#live-state', 'Watching');
  await click('#live-stop');
  await shows('#live-state', 'Stopped.');
  await open(`${base}/#/keys?prefix=cfg/`);
  await showsAll('#key, #value', ['']);
}

const asksBeforeLeaving = () => run('return !dispatchEvent(new Event("beforeunload", {cancelable: true}))');

async function aDraftIsNeverDropped() {
  await clickInList('cfg/k2');
  await type('#value', 'mine');
  await put('cfg/k2', 'theirs');
  await click('#write');
  await shows('#outcome', 'has changed since you read it');
  await click('#read');
  await showsAll('#value, #value-view, #outcome', ['mine', 'theirs', '']);

  await clickInList('cfg/k3');
  await showsAll('#value', ['three']);
  await shows('#other-keys', 'cfg/k2: Your draft is not saved.');
  assert.ok(await asksBeforeLeaving());
  await click('#other-keys a');
  await showsAll('#value, #value-view', ['mine', 'theirs']);
  await click('#write');
  await shows('#question-text', 'Overwrite that change?');
  assert.equal(await get('cfg/k2'), 'theirs');
  await click('#question-yes');
  await shows('#outcome', 'Written.');
  assert.deepEqual([await get('cfg/k2'), await get('cfg/k3')], ['mine', 'three']);
  assert.ok(!await asksBeforeLeaving());
}

async function aSlowRequestStaysWithItsKey() {
  await read('cfg/k3');
  let release = await hold('PUT');
  await type('#value', 'slow');
  await click('#write');
  await shows('#outcome', 'Writing.');
  await read('cfg/k2');
  await release();
  await shows('#other-keys', 'cfg/k3: Written.');
  await click('#download');
  assert.deepEqual([await downloaded(), await get('cfg/k3')], ['mine', 'slow']);

  release = await hold('GET');
  await clickInList('cfg/k3');
  await shows('#outcome', 'Reading.');
  await open(`${base}/#/keys?prefix=cfg/&key=cfg/k2`);
  await release();
  await showsAll('#key, #value', ['cfg/k2', 'mine']);

  await read('cfg/k3');
  release = await hold('DELETE');
  await click('#delete');
  await click('#question-yes');
  await read('cfg/k2');
  await shows('#other-keys', 'cfg/k3: Deleting.');
  await release();
  await shows('#other-keys', 'cfg/k3: Deleted.');
  await showsAll('#key, #value, #outcome', ['cfg/k2', 'mine', '']);
  assert.deepEqual([await get('cfg/k2'), await get('cfg/k3')], ['mine', null]);
}

async function aDoubleClickWritesOnce() {
  await type('#value', 'once');
  await run('for (let n = 0; n < 2; ++n) document.getElementById("write").click()');
  await shows('#outcome', 'Written.');
  const {version, elements} = await elementsOf('cfg/k2');
  assert.deepEqual(elements, [['once']]);
  await run('document.getElementById("write").click()');
  await showsAll('#outcome', ['Written.']);
  await shows('#about', `version ${version}.`);
}

async function windowsLineEndingsAreKept() {
  await Promise.all([put('text/dos', 'a\r\nb'), put('text/mixed', 'a\r\nb\n')]);
  await read('text/dos');
  await showsAll('#value, #value-view', ['a\nb']);
  await press('#value', `${ENTER}c`);
  await click('#write');
  await shows('#outcome', 'Written.');
  assert.deepEqual(await bytesOf('text/dos'), [...Buffer.from('a\r\nb\r\nc')]);
  await read('text/mixed');
  await shows('#value-view', /^a\s+b/);
  await showsAll('#value', []);
}

async function expiryIsShownAndExplained() {
  await read('brief/a');
  await type('#value', 'one');
  await click('#write');
  await shows('#expires', /\((89|90) min left/);
  assert.ok(await ttlOf('brief/a'));

  await type('#ttl', `60${ENTER}`);
  await shows('#outcome', /such as 500ms, 30s, 1.5h or 7d\.$/);
  await click('#discard');

  await type('#value', 'late');
  await api('/v1/touch/brief/a?ttl=1ms', {method: 'POST'});
  await until('the key expires', () => get('brief/a'), (value) => value === null);
  await click('#write');
  await shows('#outcome', 'has expired or was deleted');
  await showsAll('#value', ['late']);
  assert.equal(await get('brief/a'), null);
  await click('#discard');
}

async function theListKeepsItsLength() {
  await setAll(numbered('ord/', 1000), '');
  await setAll(['ord/y', 'ord/z'], 'last');
  await browse('ord/');
  await click('#more');
  await shows('#found', '1,000 keys so far');
  await click('#more');
  await shows('#found', '1,002 keys');
  await clickInList('ord/z');
  await showsAll('#value', ['last']);
  await click('#delete');
  await click('#question-yes');
  await shows('#found', '1,001 keys');
  assert.equal(await get('ord/z'), null);
}

// The prefix has more than 1,000 keys.
async function theLiveViewListsEveryChange() {
  const values = '#live-changes td[data-label=Value]';
  await type('#live-prefix', `ord/${ENTER}`);
  await shows('#live-state', 'Watching');
  await batch(['a', 'b', 'c', 'd'].map((value) => ({op: 'set', key: 'ord/1', value})));
  await showsAll(values, ['d', 'c', 'b', 'a']);
  assert.equal(await get('ord/1'), 'd');
  await click('#live-changes a');
  await showsAll('#value', ['d']);
  await setAll(numbered('ord/', 246), 'new');
  await shows('#live-state', '250 changes. The table omits the first 50 changes.');
  assert.equal((await texts(values)).length, 200);

  await type('#live-prefix', `w/${ENTER}`);
  await shows('#live-state', /^Watching.* 0 changes/);
  await batch([{op: 'set', key: 'w/small', value: '\x01\x04name\x03Bob', hash: true}]);
  await showsAll(values, ['(a hash)']);
  await api('/v1/touch/w/list?ttl=1h', {method: 'POST'});
  await showsAll(values, ['(a list)', '(a hash)']);
}

const aPhoneShowsTheTappedKey = () => resized(390, 844, async () => {
  await browse('w/');
  for (const [key, value] of [['w/user', '#value'], ['w/hash', '#value-view']]) {
    await run('scrollTo(0, 0)');
    await clickInList(key);
    await shows('#about', key === 'w/hash' ? 'A hash' : '4 bytes');
    await until(`the value of ${key} is on the screen`, () => isOnScreen(value));
  }
});

export async function carefulEditing() {
  await open(`${base}/#/keys`);
  for (const check of [
    aTimeToLiveChangesNoValue, replacingNeedsAYes, everyCollectionHasPages, theAddressHoldsTheView, aDraftIsNeverDropped,
    aSlowRequestStaysWithItsKey, aDoubleClickWritesOnce, windowsLineEndingsAreKept, expiryIsShownAndExplained,
    theListKeepsItsLength, theLiveViewListsEveryChange, aPhoneShowsTheTappedKey,
  ]) {
    console.log(check.name);
    await check();
  }
}
