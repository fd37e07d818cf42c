// The cluster's state in one line, what it means, and what to do.
import {currentServers} from './cluster.js';
import {$, h, patch} from './dom.js';
import {count, sentence} from './format.js';
import {openAccount} from './session.js';
import {status} from './sources.js';
import {icon, withCode} from './widgets.js';

const SHOWN_PROBLEMS = 4;
const UNREACHABLE = /^(\S+) is unreachable/;

// What to do about a problem; the patterns match the words of `kv739 status`.
const ADVICE = [
  [UNREACHABLE,
   (server) => 'If the process has exited, start it on its host: `systemctl start kv739d` with the packages, ' +
       `\`kv739 server start ${server}\` under \`kv739d -c\`, or start its container. ` +
       `If it is permanently lost, remove it: \`kv739 member remove ${server}\`.`],
  [/^group \d+ has no leader/,
   () => 'A group elects a leader when a majority of its servers are running and can reach each other.'],
];

// Null while all slots are served.
export function outageText(cluster) {
  if (cluster.groups.length === 0) return 'The cluster cannot be reached';
  if (cluster.unserved_slots > 0) return `Outage: requests for the keys of ${count(cluster.unserved_slots, 'slot')} fail`;
  if (cluster.closed?.standby) return null;
  if (cluster.closed?.demoted) return 'The cluster is demoted, and serves no keys';
  if (cluster.closed?.restore) return 'Keys are closed while a restore is in progress';
  if (cluster.closed?.awaits_restore) return 'The cluster is waiting to be restored';
  if (cluster.closed) return `Outage: the keys of ${count(cluster.closed.lost_slots.length, 'slot')} were lost`;
  return null;
}

// For servers that report no headline.
function serversText(cluster) {
  const servers = currentServers(cluster);
  const down = servers.filter((server) => !server.reachable).length;
  if (down > 0) return `${count(down, 'server')} ${down === 1 ? 'is' : 'are'} down`;
  return servers.length === 1 ? 'The server is up' : `All ${servers.length} servers are up`;
}

function marginText(cluster) {
  const groups = cluster.groups.filter((group) => group.state !== 'forming');
  const leaderless = groups.filter((group) => !group.leader).length;
  if (leaderless > 0) return `${count(leaderless, 'group')} ${leaderless === 1 ? 'has' : 'have'} no leader.`;
  if (currentServers(cluster).length === 1) return 'A single server has no redundancy.';
  const least = Math.min(...groups.map((group) => group.can_lose));
  if (least === 0) return 'One more failure can make a group unavailable.';
  return Number.isFinite(least) ? `Every group can lose ${count(least, 'server')}.` : '';
}

// The unreachable servers share one line, so that lesser problems hide none of them.
function unreachableLines(problems) {
  const [first, ...others] = problems.filter((text) => UNREACHABLE.test(text));
  if (others.length === 0) return first ? [first] : [];
  return [`${first}; also unreachable: ${others.map((text) => text.match(UNREACHABLE)[1]).join(', ')}`];
}

// [{text, advice}]. Advice of one kind is given once, and problems with advice come first.
function problemsOf(cluster) {
  const advised = [...cluster.closed?.reasons ?? [], ...cluster.backups ?? []];
  const unused = new Set(ADVICE);
  const adviceFor = (problem) => {
    const kind = [...unused].find(([pattern]) => pattern.test(problem));
    unused.delete(kind);
    return kind ? kind[1](problem.match(kind[0])[1]) : advised.find((one) => one.problem === problem)?.advice;
  };
  const withAdvice = (text) => ({text, advice: adviceFor(text)});
  return [
    ...unreachableLines(cluster.problems).map(withAdvice),
    ...(cluster.outages ?? []).map(({slots, reason, advice}) => ({text: `${count(slots, 'slot')}: ${reason}`, advice})),
    ...cluster.problems.filter((text) => !/^\d+ slots? \w+ not served$/.test(text) && !UNREACHABLE.test(text)).map(withAdvice),
    ...(cluster.stuck_transactions ?? []).map(({reason, advice}) => ({text: reason, advice})),
    ...[...cluster.changes ?? [], ...cluster.notices ?? []].map((text) => ({text})),
  ].sort((a, b) => Boolean(b.advice) - Boolean(a.advice));
}

function describeCluster(cluster) {
  const outage = outageText(cluster);
  const title = cluster.headline || serversText(cluster);
  const problems = problemsOf(cluster);
  if (outage) return {tone: 'bad', title: cluster.headline || outage, meaning: `${outage}.`, zones: cluster.zones, problems};
  const backup = cluster.backups?.some(({problem}) => problem) ? ' A backup is failing.' : '';
  return {
    tone: cluster.verdict === 'ok' ? 'good' : 'warn',
    title,
    meaning: `${cluster.closed ? 'This standby serves no keys' : 'All slots are served'}. ${marginText(cluster)}${backup}`,
    zones: cluster.zones,
    problems,
  };
}

function describe() {
  const {data, error, stale} = status;
  if (error?.status === 401) return {tone: 'idle', title: 'Sign in to see this cluster', meaning: sentence(error.message), signIn: true};
  if (error?.denied) return {tone: 'bad', title: 'Access denied', meaning: sentence(error.message), signIn: true};
  if (error) {
    return {
      tone: 'bad',
      title: 'This server is not responding',
      meaning: `${sentence(error.message)} The rest of the cluster may be working: try the console of another server.`,
    };
  }
  if (stale) return {tone: 'unknown', title: 'The state shown is out of date', meaning: 'Waiting for the server.'};
  return data ? describeCluster(data) : {tone: 'unknown', title: 'Loading the cluster status'};
}

const problemList = (problems) => h('ul', {class: 'problems'}, problems.map(({text, advice}) =>
  h('li', {}, withCode(text), advice ? h('small', {}, withCode(sentence(advice))) : null)));

// The header always has the title. The banner is on the overview, and on every view without current data.
export function showHeadline(isOverview) {
  const {tone, title, meaning, zones, signIn, problems = []} = describe();
  $('summary').className = `badge ${tone}`;
  patch($('summary-text'), icon(tone), h('span', {}, title));
  $('headline').className = tone;
  $('headline').hidden = !isOverview && !status.stale;
  const more = problems.slice(SHOWN_PROBLEMS);
  patch($('headline'), icon(tone), h('div', {},
    h('h2', {id: 'headline-text'}, title),
    h('p', {id: 'meaning'}, meaning),
    zones?.summary ? h('p', {id: 'zones-summary'}, sentence(zones.summary)) : null,
    problems.length > 0 && problemList(problems.slice(0, SHOWN_PROBLEMS)),
    more.length > 0 && h('details', {}, h('summary', {}, `${more.length} more`), problemList(more)),
    signIn && h('button', {type: 'button', class: 'primary', onclick: openAccount}, 'Sign in')));
  return {tone, title};
}
