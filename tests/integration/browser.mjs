// Debian's Chromium, driven through ChromeDriver. Importing this starts the browser, or exits
// with status 77 if there is none.
import {spawn} from 'node:child_process';
import {existsSync} from 'node:fs';

const PATIENCE_MS = 60_000;

if (!existsSync('/usr/bin/chromedriver')) {
  console.log('skipped: the package chromium-driver is not installed');
  process.exit(77);
}

const driver = spawn('/usr/bin/chromedriver', ['--port=0'], {stdio: ['ignore', 'pipe', 'ignore']});
process.on('exit', () => driver.kill());
const port = await new Promise((resolve, reject) => {
  let output = '';
  driver.stdout.on('data', (data) => {
    output += data;
    const found = output.match(/successfully on port (\d+)/);
    if (found) resolve(found[1]);
  });
  driver.on('exit', () => reject(new Error(`chromedriver exited: ${output}`)));
});

let session = '';
export async function command(method, path, body) {
  const response = await fetch(`http://localhost:${port}/session${session}${path}`, {
    method, body: body && JSON.stringify(body),
  });
  const {value} = await response.json();
  if (!response.ok) throw new Error(`${path}: ${value.message}`);
  return value;
}

const created = await command('POST', '', {capabilities: {alwaysMatch: {
  timeouts: {implicit: PATIENCE_MS},
  'goog:loggingPrefs': {browser: 'ALL'},
  'goog:chromeOptions': {
    binary: '/usr/bin/chromium',
    args: ['--headless=new', '--no-sandbox', '--disable-dev-shm-usage', '--disable-gpu', '--window-size=1280,1400'],
  },
}}});
session = `/${created.sessionId}`;

export async function quit() {
  await command('DELETE', '').catch(() => {});
  driver.kill();
}

export const open = (url) => command('POST', '/url', {url});
export const run = (script, ...args) => command('POST', '/execute/sync', {script, args});
export const devTools = (cmd, params = {}) => command('POST', '/goog/cdp/execute', {cmd, params});

// Waits for the element.
export const find = async (selector) =>
  Object.values(await command('POST', '/element', {using: 'css selector', value: selector}))[0];
export const click = async (selector) => command('POST', `/element/${await find(selector)}/click`, {});
export const press = async (selector, text) => command('POST', `/element/${await find(selector)}/value`, {text});

export async function type(selector, text) {
  const element = await find(selector);
  await command('POST', `/element/${element}/clear`, {});
  await command('POST', `/element/${element}/value`, {text});
}

// Waits until `isGood` accepts the result of `look`.
export async function until(what, look, isGood = Boolean) {
  let seen;
  for (const end = Date.now() + PATIENCE_MS; Date.now() < end;) {
    seen = await look();
    if (isGood(seen)) return seen;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  throw new Error(`${what}: ${JSON.stringify(seen)}`);
}

// The texts of the visible elements that match, or their values if they are fields.
export const texts = (selector) => run(
    'return [...document.querySelectorAll(arguments[0])].filter((e) => e.checkVisibility())' +
    '.map((e) => e.matches("input, textarea") ? e.value : e.innerText ?? e.textContent)', selector);

// `wanted` is a part of the text, or a regular expression.
export const shows = (selector, wanted) => until(`${selector} must show ${wanted}`, () => texts(selector),
    (seen) => seen.some((text) => wanted instanceof RegExp ? wanted.test(text) : text.includes(wanted)));

export const showsAll = (selector, wanted) => until(`${selector} must show ${JSON.stringify(wanted)}`,
    () => texts(selector), (seen) => JSON.stringify(seen) === JSON.stringify(wanted));
