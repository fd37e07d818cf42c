// Slot moves in progress, and the controls for balancing.
import {expectOk, request} from './api.js';
import {confirmThen, h, patch} from './dom.js';
import {count, duration, sentence, size} from './format.js';
import {status} from './sources.js';
import {card, groupLink, small} from './widgets.js';

const SHOWN_MOVES = 8;

const detailsOf = (move) => [
  move.cancelled && 'cancelling',
  !(move.cancelled && move.phase === 'queued') && move.phase,
  move.begun && size(move.bytes),
  move.bytes_per_second && `${size(move.bytes_per_second)}/s`,
  move.seconds_left && `${duration(Math.ceil(move.seconds_left))} left`,
  move.problem,
].filter(Boolean).join(', ');

const outcome = h('p', {id: 'balance-outcome', class: 'error', role: 'status'});
// The state and the moves that are shown. An error is removed when they change.
let shown = '';

// A success needs no message, because the next status shows it.
async function sendChange(method, path, body) {
  patch(outcome);
  try {
    await expectOk(await request(path, {method, body: body && JSON.stringify(body)}));
    status.load();
  } catch (error) {
    patch(outcome, sentence(error.message));
  }
}

const cancel = ({id}) => confirmThen(
    `Cancel move ${id}? The copied data is discarded, and balancing pauses for ten minutes.`, 'Cancel move',
    () => sendChange('DELETE', `v1/moves/${id}`));

// A bar without a value is for a move whose progress is unknown.
const moveItem = (move) => h('li', {'data-key': move.id},
  h('div', {}, `Move ${move.id}: ${count(move.slots.length, 'slot')} from `, groupLink(move.from), ' to ', groupLink(move.to),
    small(detailsOf(move))),
  h('progress', {'aria-label': `Move ${move.id}`, value: move.begun && move.done === null ? null : move.done ?? 0}),
  h('button', {type: 'button', 'aria-label': `Cancel move ${move.id}`, disabled: move.cancelled, onclick: () => cancel(move)}, 'Cancel'));

const controls = h('div');
const body = h('div');

const toggle = (paused) => sendChange('PUT', 'v1/balancing', {state: paused ? 'on' : 'paused'});

// The note is from the planner's last round, so it can be older than the state.
function stateText(paused, note, moves) {
  if (paused) return `Balancing is paused.${moves.length > 0 ? ' Moves in progress will finish.' : ''}`;
  if (note && !note.startsWith('balancing is paused')) return sentence(note);
  return moves.length === 0 && 'No slots are moving.';
}

export const balancing = {
  element: card('balance', 'Balancing', controls, body, outcome),
  render({balancing: {state, note} = {}, moves = []}) {
    const paused = state === 'paused';
    const more = moves.slice(SHOWN_MOVES);
    const current = [state, ...moves.map(({id}) => id)].join();
    if (current !== shown) patch(outcome);
    shown = current;
    patch(controls, Boolean(state) && h('button', {type: 'button', id: 'balancing', onclick: () => toggle(paused)}, paused ? 'Resume' : 'Pause'));
    patch(body,
      h('p', {id: 'balance-state'}, stateText(paused, note, moves)),
      h('ul', {class: 'moves'}, moves.slice(0, SHOWN_MOVES).map(moveItem)),
      more.length > 0 && h('details', {}, h('summary', {}, count(more.length, 'more move')), h('ul', {class: 'moves'}, more.map(moveItem))));
  },
};
