// A card with the plots of the last hour, for the cluster or one server.
import {h, patch} from './dom.js';
import {decimal, millis, size, whole} from './format.js';
import {Plot} from './plot.js';
import {parameter} from './route.js';
import {Source} from './sources.js';
import {card, choices, empty, showFreshness} from './widgets.js';

const RANGES = [['5', '5 min'], ['15', '15 min'], ['60', '1 hour']];

const PLOTS = [
  {title: 'Requests', unit: 'per second', format: decimal,
   series: [['reads_per_second', 'reads'], ['writes_per_second', 'writes'], ['errors_per_second', 'server errors']]},
  {title: 'Read latency', unit: 'ms', format: millis, series: [['read_p50_ms', 'median'], ['read_p99_ms', 'p99']]},
  {title: 'Write latency', unit: 'ms', format: millis, series: [['write_p50_ms', 'median'], ['write_p99_ms', 'p99']]},
  {title: 'Keys', unit: 'count', format: whole, integers: true, series: [['keys', 'keys']]},
  {title: 'Data', unit: 'bytes', format: size, integers: true, series: [['bytes', 'keys and values']]},
  {title: 'Free disk space', unit: 'bytes', format: size, series: [['disk_free_bytes', 'lowest']]},
  {title: 'CPU', unit: 'cores', format: decimal, series: [['cpu_cores', 'in use']]},
  {title: 'Memory', unit: 'bytes', format: size, series: [['memory_bytes', 'in use']]},
  {title: 'Servers', unit: 'count', format: whole, integers: true, series: [['servers', 'reporting']]},
];

export const historySource = (server) =>
  new Source(`v1/history?${new URLSearchParams({seconds: 3600, ...server && {server}})}`, 10_000);

// The user's choice, or the shortest range that has all points.
function rangeOf(points) {
  const minutes = points.length === 0 ? 0 : (points.at(-1).unix_ms - points[0].unix_ms) / 60_000;
  const range = RANGES.find(([value]) => value === parameter('minutes')) ?? RANGES.find(([value]) => Number(value) >= minutes);
  return (range ?? RANGES.at(-1))[0];
}

export function historyCard(id, {oneServer = false} = {}) {
  const plots = PLOTS.filter(({title}) => !oneServer || title !== 'Servers').map((options) => new Plot(options));
  const controls = h('div');
  const message = h('div');
  const grid = h('div', {class: 'plots'}, plots.map(({element}) => element));
  const element = card(id, 'History', controls, message, grid);
  element.classList.add('from-status');
  function render(source) {
    showFreshness(element, source);
    const all = source.data?.points ?? [];
    const minutes = rangeOf(all);
    grid.hidden = all.length === 0;
    patch(message, grid.hidden && empty(source.data ? 'No measurements yet.' : 'Loading the history.'),
      all.some((point) => point.partial) &&
        h('p', {}, 'In shaded periods, the history of some servers is missing, so sums may be too low.'));
    patch(controls, !grid.hidden && choices('Time range', 'minutes', RANGES, minutes));
    if (grid.hidden) return;
    // The axis follows the servers' clocks, because the browser's clock may be wrong.
    const end = all.at(-1).unix_ms;
    const start = end - minutes * 60_000;
    const points = all.filter((point) => point.unix_ms >= start);
    for (const plot of plots) plot.show({points, start, end, intervalMs: source.data.interval_seconds * 1000});
  }
  return {element, render};
}
