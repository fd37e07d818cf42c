// All slots as a grid, colored by group or by load. Moving slots are hatched.
import {h, patch} from './dom.js';
import {count, decimal} from './format.js';
import {colorClass} from './widgets.js';

export const SLOTS = 4096;
const AXIS_WIDTH = 36;
const HEAT_LEVELS = 5;  // in console.css

// Stretches of slots in one row for which `valueOf` is the same: [{first, length, value}].
function stretches(columns, valueOf) {
  const found = [];
  for (let slot = 0; slot < SLOTS; ++slot) {
    const value = valueOf(slot);
    if (slot % columns > 0 && found.at(-1).value === value) ++found.at(-1).length;
    else found.push({first: slot, length: 1, value});
  }
  return found.filter(({value}) => value !== undefined);
}

export class SlotMap {
  constructor() {
    this.data = null;
    this.cursor = null;  // the slot that the user points at
    this.readout = h('p', {id: 'slot', class: 'hint'});
    this.picture = h('g');
    this.marker = h('g');
    this.svg = h('svg', {
      id: 'slot-map', tabindex: 0, role: 'img', 'aria-describedby': 'slot',
      onpointermove: (event) => this.point(event),
      onpointerdown: (event) => this.point(event),
      onblur: () => this.moveCursor(null),
      onkeydown: (event) => this.step(event),
    }, this.picture, this.marker);
    this.element = h('div', {}, this.svg, this.readout);
    window.addEventListener('resize', () => this.draw());
  }

  // `owners` is an array, `moves` and `load` are Maps by slot. Slots outside `group`, if set, are pale.
  show({owners, moves, load, byLoad, group}) {
    this.data = {owners, moves, load, byLoad, group};
    this.draw();
  }

  get grid() {
    const width = this.element.clientWidth - AXIS_WIDTH;
    const columns = width >= 640 ? 128 : 64;
    const cell = width / columns;
    return {columns, cell, cellHeight: Math.min(8, Math.floor(cell))};
  }

  box(first, length) {
    const {columns, cell, cellHeight} = this.layout;
    return {x: AXIS_WIDTH + first % columns * cell, y: Math.floor(first / columns) * cellHeight, width: length * cell, height: cellHeight};
  }

  moveCursor(slot, byKeyboard = false) {
    this.cursor = slot;
    this.readout.setAttribute('aria-live', byKeyboard ? 'polite' : 'off');
    if (this.layout) this.drawCursor();
  }

  point(event) {
    if (!this.layout) return;
    const {columns, cell, cellHeight} = this.layout;
    const {left, top} = this.svg.getBoundingClientRect();
    const column = Math.floor((event.clientX - left - AXIS_WIDTH) / cell);
    const slot = Math.floor((event.clientY - top) / cellHeight) * columns + column;
    this.moveCursor(column >= 0 && column < columns && slot >= 0 && slot < SLOTS ? slot : null);
  }

  step(event) {
    const columns = this.layout?.columns;
    const steps = columns && {ArrowLeft: -1, ArrowRight: 1, ArrowUp: -columns, ArrowDown: columns}[event.key];
    if (!steps) return;
    event.preventDefault();
    this.moveCursor(this.cursor === null ? 0 : Math.min(SLOTS - 1, Math.max(0, this.cursor + steps)), true);
  }

  describe(slot) {
    const {owners, moves, load} = this.data;
    const moving = moves.has(slot) ? ` It is moving to group ${moves.get(slot).to}.` : '';
    const busy = load.has(slot) ? ` It handles ${decimal(load.get(slot))} requests per second.` : '';
    return `Slot ${slot} is in group ${owners[slot]}.${moving}${busy}`;
  }

  drawCursor() {
    patch(this.marker, this.cursor !== null && h('rect', {class: 'cursor', ...this.box(this.cursor, 1)}));
    patch(this.readout, this.cursor === null ?
        `Each key belongs to one of ${SLOTS} slots, and each slot to one group. Point at a slot, or use the arrow keys.` :
        this.describe(this.cursor));
  }

  // One path for each class that `classOf` returns.
  areas(classOf) {
    const paths = new Map();
    for (const {first, length, value} of stretches(this.layout.columns, classOf)) {
      const {x, y, width, height} = this.box(first, length);
      paths.set(value, `${paths.get(value) ?? ''}M${x},${y}h${width}v${height}h${-width}z`);
    }
    return [...paths].map(([name, d]) => h('path', {class: name, d}));
  }

  // Each group's number on its widest stretch, because colors repeat and can look alike.
  labels() {
    const {columns, cell, cellHeight} = this.layout;
    const byGroup = new Map();
    for (const stretch of stretches(columns, (slot) => this.data.owners[slot])) {
      const widest = byGroup.get(stretch.value) ?? [];
      if (stretch.length > (widest[0]?.length ?? 0)) byGroup.set(stretch.value, [stretch]);
      else if (stretch.length === widest[0].length) widest.push(stretch);
    }
    const lowest = SLOTS / columns * cellHeight - 2;
    return [...byGroup].map(([group, widest]) => {
      const {first, length} = widest[Math.floor(widest.length / 2)];
      const {x, y, width} = this.box(first, length);
      // Labels of neighboring rows would overlap in the middle.
      const across = widest.length * cellHeight < 14 ? (1 + group % 4) / 5 : 0.5;
      return length * cell >= 24 && h('text', {class: 'owner', x: x + width * across, y: Math.min(lowest, Math.max(10, y + cellHeight / 2 + 4))},
        width >= 300 && across === 0.5 ? `Group ${group}` : group);
    });
  }

  draw() {
    if (!this.data || this.element.clientWidth <= AXIS_WIDTH) return;
    const {owners, moves, load, byLoad, group} = this.data;
    this.layout = this.grid;
    const {columns, cell, cellHeight} = this.layout;
    const height = SLOTS / columns * cellHeight;
    const most = Math.max(1, ...load.values());
    const color = (slot) => byLoad ? `heat${Math.ceil((load.get(slot) ?? 0) / most * (HEAT_LEVELS - 1))}` : colorClass(owners[slot]);
    this.svg.setAttribute('height', height);
    this.svg.setAttribute('aria-label', `${SLOTS} slots by ${byLoad ? 'load' : 'group'}; ${count(moves.size, 'slot')} moving`);
    patch(this.picture,
      h('pattern', {id: 'cells', x: AXIS_WIDTH, width: cell, height: cellHeight, patternUnits: 'userSpaceOnUse'},
        h('path', {d: `M0,${cellHeight}V0H${cell}`})),
      h('pattern', {id: 'hatch', width: 6, height: 6, patternUnits: 'userSpaceOnUse', patternTransform: 'rotate(45)'},
        h('rect', {width: 3, height: 6}), h('rect', {x: 3, width: 3, height: 6})),
      h('g', {class: 'slots'}, this.areas((slot) => `${color(slot)}${group === null || owners[slot] === group ? '' : ' pale'}`)),
      h('rect', {fill: 'url(#cells)', x: AXIS_WIDTH, width: columns * cell, height}),
      h('g', {id: 'moving', fill: 'url(#hatch)'}, this.areas((slot) => moves.has(slot) ? 'moving' : undefined)),
      h('g', {class: 'axis values'}, Array.from({length: 8}, (_, i) =>
        h('text', {x: AXIS_WIDTH - 6, y: i * height / 8 + 9}, i * SLOTS / 8))),
      h('g', {}, !byLoad && this.labels()));
    this.drawCursor();
  }
}
