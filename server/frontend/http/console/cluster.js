// What the states in /v1/status mean.
import {count, isKnown} from './format.js';
import {badge} from './widgets.js';

// By the state of a server, worst first: [tone, word].
const SERVER_STATES = new Map([
  ['unreachable', ['bad', 'down']],
  ['unhealthy', ['warn', 'unhealthy']],
  ['stopping', ['warn', 'stopping']],
  ['leaving', ['info', 'leaving']],
  ['up', ['good', 'up']],
  ['spare', ['good', 'spare']],
  ['left', ['idle', 'left']],
]);

export const serverState = (server) => SERVER_STATES.get(server.state) ?? ['unknown', server.state];
export const serverRank = (server) => [...SERVER_STATES.keys()].indexOf(server.state);
export const serverBadge = (server) => badge(...serverState(server));
// The version without the revision that follows it.
export const releaseOf = (server) => server.version?.split(' ')[0];
export const currentServers = (status) => status.servers.filter((server) => server.membership !== 'left');

// A function that shortens "db1.example.com:50051" to "db1" if all servers share the rest.
export function shortNames({servers}) {
  const rest = (address) => address.match(/^[a-z][\w-]*([.:].*)$/i)?.[1];
  const shared = servers.length > 1 && rest(servers[0].server);
  return shared && servers.every(({server}) => rest(server) === shared) ?
      (address) => address.replace(shared, '') : (address) => address;
}

export function memberTone(member) {
  if (!member.reachable || member.fault) return 'bad';
  if (member.behind || !['leader', 'follower'].includes(member.state)) return 'warn';
  return member.place === 'voter' ? 'good' : 'info';
}

// What is unusual about a replica.
export const memberNotes = (member) => [
  !['leader', 'follower'].includes(member.state) && (member.reachable ? member.state : 'down'),
  member.place !== 'voter' && member.place,
  member.lag > 0 && `${member.lag} behind`,
  member.receiving && `snapshot ${member.receiving.percent} %`,
  member.fault || member.behind,
].filter(Boolean).join(', ');

// [tone, word]
export function groupState(group) {
  if (group.state === 'forming') return ['info', 'forming'];
  if (!group.leader) return ['bad', 'no leader'];
  if (group.overload) return ['warn', 'overloaded'];
  if (group.members.some((member) => ['bad', 'warn'].includes(memberTone(member)))) return ['warn', 'degraded'];
  if (group.state === 'draining') return ['info', 'draining'];
  return group.changing ? ['info', 'changing'] : ['good', 'serving'];
}

export const marginText = (group) => group.leader && isKnown(group.can_lose) ? `can lose ${count(group.can_lose, 'server')}` : '';
