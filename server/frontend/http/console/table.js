// Tables that can be sorted, and whose rows become blocks on a phone.
import {h} from './dom.js';
import {isKnown} from './format.js';
import {parameter, setParameters} from './route.js';

// "db2" comes before "db10".
export const compareText = new Intl.Collator('en', {numeric: true}).compare;

// Unknown values come last in both directions.
function sorted(rows, valueOf, descending) {
  return [...rows].sort((first, second) => {
    const [a, b] = [valueOf(first), valueOf(second)];
    if (!isKnown(a) || !isKnown(b)) return isKnown(b) - isKnown(a);
    return (typeof a === 'string' ? compareText(a, b) : a - b) * (descending ? -1 : 1);
  });
}

const sortName = (column) => column.title.toLowerCase().replace(/\W+/g, '_');

function heading(column, order) {
  const name = sortName(column);
  const direction = {[name]: 'ascending', [`-${name}`]: 'descending'}[order];
  const sort = () => setParameters({sort: order === name ? `-${name}` : name});
  return h('th', {scope: 'col', role: 'columnheader', class: column.class, 'aria-sort': direction},
    column.sortBy ? h('button', {type: 'button', 'data-key': name, onclick: sort}, column.title) : column.title);
}

// A column is {title, cell(row), sortBy(row), class}; the last two are optional. The URL's parameter
// `sort` overrides `order`. The roles keep it a table for screen readers when its display changes.
export function table({label, columns, rows, keyOf, classOf, order}) {
  const wanted = (order && parameter('sort')) || order || '';
  const by = columns.find((column) => column.sortBy && sortName(column) === wanted.replace(/^-/, ''));
  const cell = (row, column, i) => i === 0 ?
      h('th', {scope: 'row', role: 'rowheader', class: column.class}, column.cell(row)) :
      h('td', {role: 'cell', class: column.class, 'data-label': column.title}, column.cell(row));
  return h('div', {class: 'scroll', tabindex: 0, role: 'region', 'aria-label': label},
    h('table', {role: 'table', class: order && 'sortable'},
      h('thead', {role: 'rowgroup'}, h('tr', {role: 'row'}, columns.map((column) => heading(column, wanted)))),
      h('tbody', {role: 'rowgroup'}, (by ? sorted(rows, by.sortBy, wanted.startsWith('-')) : rows).map((row) =>
        h('tr', {role: 'row', 'data-key': keyOf(row), class: classOf?.(row)},
          columns.map((column, i) => cell(row, column, i)))))));
}
