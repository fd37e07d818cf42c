// Builds and updates elements. Strings always become text nodes, so users' text is never markup.

const SVG_TAGS = new Set(['svg', 'g', 'path', 'rect', 'line', 'circle', 'text', 'pattern']);

export const $ = (id) => document.getElementById(id);

const isPresent = (value) => value !== undefined && value !== null && value !== false;
const toNodes = (children) => children.flat(Infinity).filter(isPresent)
    .map((child) => child instanceof Node ? child : document.createTextNode(child));

// An element. Attributes and children that are undefined, null or false are left out.
export function h(tag, attributes = {}, ...children) {
  const element = SVG_TAGS.has(tag) ?
      document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element[name] = value;
    else if (isPresent(value)) element.setAttribute(name, value === true ? '' : value);
  }
  element.append(...toNodes(children));
  return element;
}

function update(node, wanted) {
  if (node.nodeType === Node.TEXT_NODE) {
    if (node.data !== wanted.data) node.data = wanted.data;
    return;
  }
  for (const name of node.getAttributeNames()) {
    // The user opens and closes <details>.
    if (name !== 'open' && !wanted.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const {name, value} of wanted.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  node.onclick = wanted.onclick;
  updateChildren(node, [...wanted.childNodes]);
}

function updateChildren(parent, wanted) {
  const identity = (node) => `${node.nodeName} ${node.dataset?.key ?? ''}`;
  const unused = new Map();
  for (const node of parent.childNodes) {
    if (!unused.has(identity(node))) unused.set(identity(node), []);
    unused.get(identity(node)).push(node);
  }
  const nodes = wanted.map((node) => {
    const existing = unused.get(identity(node))?.shift();
    if (existing) update(existing, node);
    return existing ?? node;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

// Gives `parent` these children by changing only what differs, which preserves focus, selection and
// scroll position. Children are matched by tag and `data-key`. Of handlers, only onclick is updated.
export function patch(parent, ...children) {
  const focused = document.activeElement;
  updateChildren(parent, toNodes(children));
  // Moving an element takes its focus away.
  if (focused?.isConnected && focused !== document.activeElement) focused.focus({preventScroll: true});
}

// Asks before an action that cannot be undone.
export function confirmThen(question, yes, action) {
  $('question-text').textContent = question;
  $('question-yes').textContent = yes;
  $('question-yes').onclick = action;
  $('question').showModal();
}
