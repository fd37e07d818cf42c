// The console's frame: navigation, polling and the age of the data.
//
// A view is {name, title, element}, with a shorter `label` if it needs one, and these optional functions:
//   enter()    the URL has changed, and names this view
//   leave()    another view is about to be shown
//   sources()  what to poll while the view is visible
//   render()   data or the URL has changed
//   tick()     a second has passed
//   refresh()  the user wants new data
//   link()     where the navigation leads, if not to the start of the view
import {$, h, patch} from './dom.js';
import {duration} from './format.js';
import {showHeadline} from './headline.js';
import {currentRoute, linkTo, parameter} from './route.js';
import {showSession} from './session.js';
import {status, updates, whoami} from './sources.js';
import {backups} from './views/backups.js';
import {events} from './views/events.js';
import {groups} from './views/groups.js';
import {keys} from './views/keys.js';
import {namespaces} from './views/namespaces.js';
import {overview} from './views/overview.js';
import {servers} from './views/servers.js';
import {facts, icon} from './widgets.js';

const VIEWS = [overview, servers, groups, keys, namespaces, events, backups];

let view = null;
let page = null;  // the view, and the server if it shows one
let renderedStaleness = '';

const sources = () => [status, whoami, ...view.sources?.() ?? []];
const staleness = () => sources().map((source) => source.stale).join();

function showAge() {
  patch($('age'), status.data && `updated ${duration(Math.floor((Date.now() - status.updatedAt) / 1000))} ago`);
}

function showNavigation() {
  patch($('views'), VIEWS.map((one) => h('li', {},
    h('a', {href: one.link?.() ?? linkTo(one.name), 'data-view': one.name, 'aria-current': one === view && 'page'},
      icon(one.name), one.label ?? one.title))));
  patch($('cluster'), status.data && facts([
    ['Cluster', /^0*$/.test(status.data.cluster_id) ? 'unknown' : status.data.cluster_id],
    ['Map epoch', status.data.epoch],
    ['Feature level', status.data.feature_level],
  ]));
}

function render() {
  renderedStaleness = staleness();
  document.body.classList.toggle('stale', status.stale);
  document.body.classList.toggle('no-status', status.data === null || Boolean(status.error?.denied));
  const {tone, title} = showHeadline(view === overview);
  document.title = `${tone === 'good' ? view.title : title} · kv739`;
  showAge();
  showSession();
  showNavigation();
  view.render?.();
}

function tick() {
  if (document.hidden) return;
  for (const source of sources()) source.poll();
  if (staleness() !== renderedStaleness) render();
  showAge();
  view.tick?.();
}

function navigate() {
  const next = VIEWS.find(({name}) => name === currentRoute().view) ?? overview;
  if (next !== view) view?.leave?.();
  view = next;
  for (const one of VIEWS) one.element.hidden = one !== view;
  patch($('title'), view.title);
  $('title').classList.toggle('unseen', view === overview);
  view.enter?.();
  render();
  tick();
  const previous = page;
  page = `${view.name} ${parameter('server')}`;
  if (previous !== null && previous !== page) {
    $('title').focus({preventScroll: true});
    window.scrollTo(0, 0);
  }
}

document.querySelector('main').append(...VIEWS.map(({element}) => element));
$('refresh').append(icon('refresh'));
$('refresh').addEventListener('click', () => {
  for (const source of sources()) source.load();
  view.refresh?.();
});
$('skip').addEventListener('click', () => $('title').focus());
updates.addEventListener('change', render);
window.addEventListener('hashchange', navigate);
document.addEventListener('visibilitychange', tick);
setInterval(tick, 1000);
navigate();
