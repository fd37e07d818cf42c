// Debian's Chromium, driven through ChromeDriver; or Firefox and geckodriver, if KV739_FIREFOX_PROFILE
// names a profile's directory. Importing this starts the browser, or exits with status 77 if there is none.
import {spawn} from 'node:child_process';
import {existsSync, mkdtempSync, readFileSync, readdirSync, rmSync} from 'node:fs';
import {tmpdir} from 'node:os';

const PATIENCE_MS = 60_000;
const [WIDTH, HEIGHT] = [1280, 1400];
export const ENTER = '\uE007';
const SELECT_ALL = '\uE009a';

const firefoxProfile = process.env.KV739_FIREFOX_PROFILE;

if (!firefoxProfile && !existsSync('/usr/bin/chromedriver')) {
  console.log('skipped: the package chromium-driver is not installed');
  process.exit(77);
}

const driver = spawn(firefoxProfile ? 'geckodriver' : '/usr/bin/chromedriver', ['--port=0'], {stdio: ['ignore', 'pipe', 'ignore']});
process.on('exit', () => driver.kill());
const port = await new Promise((resolve, reject) => {
  let output = '';
  driver.stdout.on('data', (data) => {
    output += data;
    const found = output.match(/(?:successfully on port |Listening on \S+:)(\d+)\D/);
    if (found) resolve(found[1]);
  });
  driver.on('exit', () => reject(new Error(`the browser's driver exited: ${output}`)));
});

let session = '';
export async function command(method, path, body) {
  const response = await fetch(`http://127.0.0.1:${port}/session${session}${path}`, {
    method, headers: {'Content-Type': 'application/json'}, body: body && JSON.stringify(body),
  });
  const {value} = await response.json();
  if (!response.ok) throw new Error(`${path}: ${value.message}`);
  return value;
}

const downloads = mkdtempSync(`${tmpdir()}/kv739-downloads-`);
process.on('exit', () => rmSync(downloads, {recursive: true}));

const CHROMIUM = {
  'goog:loggingPrefs': {browser: 'ALL'},
  'goog:chromeOptions': {
    binary: '/usr/bin/chromium',
    args: ['--headless=new', '--no-sandbox', '--disable-dev-shm-usage', '--disable-gpu', `--window-size=${WIDTH},${HEIGHT}`,
           '--disable-background-networking', '--disable-component-update'],
    // Without TLS, Chromium would ask before it keeps a download.
    prefs: {'download.default_directory': downloads, 'profile.default_content_setting_values.mixed_script': 1},
  },
};
const FIREFOX = {
  'moz:firefoxOptions': {
    binary: '/usr/bin/firefox-esr',
    args: ['-headless', '-profile', firefoxProfile, `--width=${WIDTH}`, `--height=${HEIGHT}`],
    prefs: {'browser.download.folderList': 2, 'browser.download.dir': downloads, 'browser.download.alwaysOpenPanel': false},
  },
};

const created = await command('POST', '', {capabilities: {alwaysMatch: {
  timeouts: {implicit: PATIENCE_MS},
  ...firefoxProfile ? FIREFOX : CHROMIUM,
}}});
session = `/${created.sessionId}`;

export async function quit() {
  await command('DELETE', '').catch(() => {});
  driver.kill();
}

export const open = (url) => command('POST', '/url', {url});
export const run = (script, ...args) => command('POST', '/execute/sync', {script, args});
const devTools = (cmd, params = {}) => command('POST', '/goog/cdp/execute', {cmd, params});

// The errors that the page has logged. Firefox does not report them. Chromium's own
// complaint about a download without TLS is not among them.
export const loggedErrors = async () => firefoxProfile ? [] :
    (await command('POST', '/se/log', {type: 'browser'}))
        .filter(({level, message}) => level === 'SEVERE' && !message.endsWith('should be served over HTTPS.'))
        .map(({message}) => message);

// Runs `use` on a screen of this size. Chromium's window cannot be as narrow as a phone.
export async function resized(width, height, use) {
  if (firefoxProfile) await command('POST', '/window/rect', {width, height});
  else await devTools('Emulation.setDeviceMetricsOverride', {width, height, deviceScaleFactor: 1, mobile: false});
  await use();
  if (firefoxProfile) await command('POST', '/window/rect', {width: WIDTH, height: HEIGHT});
  else await devTools('Emulation.clearDeviceMetricsOverride');
}

// Waits for the element.
export const find = async (selector) =>
  Object.values(await command('POST', '/element', {using: 'css selector', value: selector}))[0];

// Waits until the element accepts input, because it would silently ignore any until then.
const usable = async (selector) => Object.values(await until(`${selector} must be usable`, () => run(
    'const e = document.querySelector(arguments[0]);' +
    'return e?.checkVisibility() && !e.disabled && !e.readOnly ? e : null', selector)))[0];

export const click = async (selector) => command('POST', `/element/${await usable(selector)}/click`, {});
export const press = async (selector, text) => command('POST', `/element/${await usable(selector)}/value`, {text});

// Replaces the text of a field. Firefox releases Ctrl only at the end of a command.
export async function type(selector, text) {
  const element = await usable(selector);
  for (const keys of [SELECT_ALL, text]) await command('POST', `/element/${element}/value`, {text: keys});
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

// The content of the only downloaded file. An unfinished download is empty or has a suffix.
export const downloaded = () => until('a file is downloaded', () => {
  const [name] = readdirSync(downloads).filter((one) => !one.includes('.'));
  return name && readFileSync(`${downloads}/${name}`, 'utf8');
});

// The texts of the visible elements that match, or their values if they are fields.
export const texts = (selector) => run(
    'return [...document.querySelectorAll(arguments[0])].filter((e) => e.checkVisibility())' +
    '.map((e) => e.matches("input, textarea") ? e.value : e.innerText ?? e.textContent)', selector);

// `wanted` is a part of the text, or a regular expression.
export const shows = (selector, wanted) => until(`${selector} must show ${wanted}`, () => texts(selector),
    (seen) => seen.some((text) => wanted instanceof RegExp ? wanted.test(text) : text.includes(wanted)));

export const showsAll = (selector, wanted) => until(`${selector} must show ${JSON.stringify(wanted)}`,
    () => texts(selector), (seen) => JSON.stringify(seen) === JSON.stringify(wanted));
