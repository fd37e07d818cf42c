// A line chart of the points of /v1/history.
import {h, patch} from './dom.js';
import {clock, clockMinutes, compact, decimal, isKnown, sizeUnit} from './format.js';

const HEIGHT = 150;
const MARGIN = {left: 46, right: 8, top: 8, bottom: 22};
const MINUTE_MS = 60_000;
const TIME_LABEL_WIDTH = 64;

// Round values from 0 to at least `most`.
function valueTicks(most, least) {
  const rough = (most || 1) / 4;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = Math.max(least, power * [1, 2, 5, 10].find((factor) => factor * power >= rough * 0.999));
  return Array.from({length: Math.ceil((most || 1) / step) + 1}, (_, i) => i * step);
}

function timeTicks(start, end, width) {
  const steps = [1, 2, 5, 10, 15, 30].map((minutes) => minutes * MINUTE_MS);
  const step = steps.find((ms) => ms / (end - start) * width >= TIME_LABEL_WIDTH) ?? steps.at(-1);
  const ticks = [];
  for (let time = Math.ceil(start / step) * step; time <= end; time += step) ticks.push(time);
  return ticks;
}

// Runs of consecutive points that have `field`. A line is never drawn across missing data.
function runsOf(points, field, intervalMs) {
  const runs = [];
  let previous = null;
  for (const point of points) {
    if (isKnown(point[field])) {
      if (previous === null || point.unix_ms - previous.unix_ms > 1.5 * intervalMs) runs.push([]);
      runs.at(-1).push(point);
    }
    previous = isKnown(point[field]) ? point : null;
  }
  return runs;
}

export class Plot {
  // `series` are [field, label] pairs. `unit` labels the axis; "bytes" becomes KiB, MiB and so on.
  constructor({title, unit, format, series, integers = false}) {
    Object.assign(this, {title, unit, format, series, integers});
    this.data = null;
    this.cursor = null;  // the time that the user points at
    this.caption = h('figcaption');
    this.readout = h('div', {class: 'readout'});
    this.svg = h('svg', {
      height: HEIGHT, tabindex: 0, role: 'img', 'aria-label': `${title}. The arrow keys read earlier values.`,
      onpointermove: (event) => this.point(event),
      onpointerdown: (event) => this.point(event),
      onpointerleave: (event) => event.pointerType === 'touch' || this.moveCursor(null),
      onblur: () => this.moveCursor(null),
      onkeydown: (event) => this.step(event),
    });
    this.element = h('figure', {class: 'plot'}, this.caption, this.readout, this.svg);
    new ResizeObserver(() => this.draw()).observe(this.svg);
  }

  // `data` is {points, start, end, intervalMs}.
  show(data) {
    this.data = data;
    this.draw();
  }

  get innerWidth() {
    return this.svg.clientWidth - MARGIN.left - MARGIN.right;
  }

  moveCursor(time, byKeyboard = false) {
    this.cursor = time;
    this.readout.setAttribute('aria-live', byKeyboard ? 'polite' : 'off');
    this.draw();
  }

  point(event) {
    if (!this.data) return;
    const share = (event.clientX - this.svg.getBoundingClientRect().left - MARGIN.left) / this.innerWidth;
    this.moveCursor(this.data.start + Math.min(1, Math.max(0, share)) * (this.data.end - this.data.start));
  }

  step(event) {
    const steps = {ArrowLeft: -1, ArrowRight: 1, Home: -Infinity, End: Infinity}[event.key];
    if (!steps || !this.data) return;
    event.preventDefault();
    const {start, end, intervalMs} = this.data;
    this.moveCursor(Math.min(end, Math.max(start, (this.cursor ?? end) + steps * intervalMs)), true);
  }

  draw() {
    if (!this.data || this.innerWidth <= 0) return;
    const {points, start, end, intervalMs} = this.data;
    const most = Math.max(0, ...this.series.flatMap(([field]) => points.map((point) => point[field] ?? 0)));
    const [scale, unit] = this.unit === 'bytes' ? sizeUnit(most) : [1, this.unit];
    const ticks = valueTicks(most / scale, this.integers && scale === 1 ? 1 : 0.001);
    const bottom = HEIGHT - MARGIN.bottom;
    const right = MARGIN.left + this.innerWidth;
    const x = (time) => Math.round(10 * (MARGIN.left + (time - start) / (end - start) * this.innerWidth)) / 10;
    const y = (value) => Math.round(10 * (bottom - value / scale / ticks.at(-1) * (bottom - MARGIN.top))) / 10;
    const time = this.cursor ?? end;
    const shown = points.find((point) => Math.abs(point.unix_ms - time) <= intervalMs / 2);

    const line = ([field], i) => {
      const runs = runsOf(points, field, intervalMs);
      const trace = (run) => run.map((point) => `${x(point.unix_ms)},${y(point[field])}`).join('L');
      const area = (run) => `M${x(run[0].unix_ms)},${bottom}L${trace(run)}V${bottom}z`;
      return h('g', {class: `series${i}`},
        i === 0 && h('path', {class: 'area', d: runs.map(area).join('')}),
        h('path', {class: 'line', d: runs.map((run) => `M${trace(run)}h0`).join('')}),
        this.cursor !== null && isKnown(shown?.[field]) && h('circle', {cx: x(shown.unix_ms), cy: y(shown[field]), r: 3.5}));
    };
    const cursorX = x(shown?.unix_ms ?? time);
    patch(this.svg,
      h('g', {class: 'axis values'}, ticks.map((tick) => [
        h('line', {x1: MARGIN.left, x2: right, y1: y(tick * scale), y2: y(tick * scale)}),
        h('text', {x: MARGIN.left - 6, y: y(tick * scale) + 4}, tick < 1000 ? decimal(tick) : compact(tick)),
      ])),
      h('g', {class: 'axis times'}, timeTicks(start, end, this.innerWidth).map((tick) => [
        h('line', {x1: x(tick), x2: x(tick), y1: bottom, y2: bottom + 4}),
        x(tick) < right - 10 && h('text', {x: x(tick), y: HEIGHT - 4}, clockMinutes(tick)),
      ])),
      h('path', {class: 'partial', d: points.filter((point) => point.partial).map(({unix_ms: to}) =>
        `M${x(Math.max(start, to - intervalMs))},${MARGIN.top}H${x(to)}V${bottom}H${x(Math.max(start, to - intervalMs))}z`).join('')}),
      this.series.map(line),
      this.cursor !== null && h('line', {class: 'cursor', x1: cursorX, x2: cursorX, y1: MARGIN.top, y2: bottom}));
    patch(this.caption, h('h3', {}, this.title), h('span', {}, unit));
    patch(this.readout,
      this.series.map(([field, label], i) =>
        h('span', {}, h('i', {class: `series${i}`}), `${label} `, h('b', {}, this.format(shown?.[field])), ' ')),
      h('time', {}, clock(shown?.unix_ms ?? time)));
  }
}
