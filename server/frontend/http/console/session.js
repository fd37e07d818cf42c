// Who is signed in, and the dialog for signing in and out.
import {getJson, storeToken, storedToken} from './api.js';
import {$, h, patch} from './dom.js';
import {dateAndTime, sentence} from './format.js';
import {nameOf} from './key_names.js';
import {whoami} from './sources.js';
import {facts, icon} from './widgets.js';

export const openAccount = () => $('account').showModal();

// The prefixes that the caller is limited to; empty if there is no limit.
export function permittedPrefixes() {
  const grants = whoami.data?.authenticated ? whoami.data.grants : [];
  return grants.every(({prefix}) => prefix) ? grants.map(({prefix}) => prefix) : [];
}

const grantText = ({role, prefix}) => prefix ? `${role} of ${nameOf(prefix)}` : role;

function identity(caller) {
  return [
    h('dl', {class: 'facts'}, facts([
      ['Name', caller.name],
      ['Signed in with', `a ${caller.method}`],
      ['Roles', caller.grants.map(grantText).join(', ') || 'none'],
      ['Expires', caller.expires ? dateAndTime(caller.expires) : 'never'],
    ])),
    !storedToken() && h('p', {class: 'hint'}, 'The browser holds these credentials. Close the browser to sign out.'),
  ];
}

export function showSession() {
  const caller = whoami.data?.authenticated && !whoami.error?.denied ? whoami.data : null;
  $('who').hidden = whoami.data === null && whoami.error === null;
  patch($('who'), icon('user'), h('span', {}, caller ? caller.name : 'Not signed in'));
  patch($('account-title'), caller ? 'Signed in' : 'Sign in');
  patch($('identity'), caller && identity(caller));
  $('sign-in').hidden = Boolean(caller && storedToken());
  $('sign-out').hidden = !storedToken();
}

// Reloading leaves nothing in the page that the previous caller was allowed to see.
function useToken(token) {
  storeToken(token);
  location.reload();
}

async function signIn(event) {
  event.preventDefault();
  const token = $('token').value.trim();
  try {
    if (!/^[!-~]+$/.test(token)) throw new Error('this is not a token: a token has only ASCII characters and no spaces');
    const caller = await getJson('v1/whoami', {token});
    if (caller.method !== 'token') throw new Error(caller.problem ?? 'this server ignores tokens, because it has no TLS');
    useToken(token);
  } catch (error) {
    $('sign-in-error').textContent = sentence(error.message);
  }
}

$('who').addEventListener('click', openAccount);
$('sign-in').addEventListener('submit', signIn);
$('sign-out').addEventListener('click', () => useToken(null));
$('unencrypted').hidden = window.isSecureContext;
