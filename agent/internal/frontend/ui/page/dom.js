// Helpers for elements. All texts become text nodes: names, tags and values of members are untrusted.

import {tone} from './model.js';

/** Creates an element: el('a.row', {href: '#/', onclick: f}, 'text', child). */
export function el(spec, props, ...children) {
  const [tag, ...classes] = spec.split('.');
  return build(document.createElement(tag), classes, props, children);
}

/** Creates an element of an SVG picture. */
export function svg(spec, props, ...children) {
  const [tag, ...classes] = spec.split('.');
  return build(document.createElementNS('http://www.w3.org/2000/svg', tag), classes, props, children);
}

function build(node, classes, props, children) {
  if (classes.length) node.setAttribute('class', classes.join(' '));
  for (const [name, value] of Object.entries(props ?? {})) {
    if (name.startsWith('on')) node.addEventListener(name.slice(2), value);
    else if (value !== false && value != null) node.setAttribute(name, value === true ? '' : value);
  }
  node.append(...present(children));
  return node;
}

const present = children => children.flat(2).filter(child => child != null && child !== false && child !== '');

const stamps = new WeakMap();

/**
 * Replaces the children of a node by build(data), but only if the data has changed. The focus goes to
 * the new element with the same href or data-key, or else to the one at the same position.
 */
export function fill(node, data, build) {
  const stamp = JSON.stringify(data);
  if (stamps.get(node) === stamp) return;
  stamps.set(node, stamp);
  const focused = document.activeElement, at = node.contains(focused) ? focusable(node).indexOf(focused) : -1;
  node.replaceChildren(...present([build(data)]));
  if (at < 0) return;
  const all = focusable(node), identity = n => n.getAttribute('href') ?? n.dataset.key;
  const same = identity(focused) && all.find(n => identity(n) === identity(focused));
  (same || all[at] || all.at(-1))?.focus({preventScroll: true});
}

const focusable = node => [...node.querySelectorAll('a[href], button, [tabindex]')];

/** Shows a status with its symbol, or another text with the symbol of the status. */
export const statusLabel = (status, text = status) => el('span.status.' + tone(status), {title: status}, text);

/** Shows how many there are of each status. */
export const countList = (counts, order = Object.keys(counts)) => el('span.counts', null,
  order.filter(status => counts[status]).map(status => statusLabel(status, `${counts[status]} ${status}`)));

/** Returns the address of a view: link('members', name). */
export const link = (...parts) => '#/' + parts.map(encodeURIComponent).join('/');

/**
 * A list that changes only the rows whose items have changed, and creates rows when the user
 * scrolls to them. The arrow keys move between rows.
 */
export class List {
  /** key(item) identifies an item, data(item) is what its row shows, row(data) returns the row. */
  constructor({key, row, data = item => item, empty = '', size = 40}) {
    Object.assign(this, {key, row, data, size, items: [], rows: new Map(), shown: size});
    this.body = el('ul.list', {onkeydown: event => this.move(event)});
    this.more = el('button.more', {type: 'button', hidden: true, onclick: () => this.grow()});
    this.empty = el('p.empty', {hidden: true}, empty);
    this.node = el('div', null, this.body, this.more, this.empty);
    const seen = entries => entries.some(e => e.isIntersecting) && this.grow();
    this.observer = new IntersectionObserver(seen, {rootMargin: '400px'});
    this.observer.observe(this.more);
  }

  grow() {
    this.shown += this.size;
    this.update(this.items);
    this.observer.unobserve(this.more); // observe again, because it may still be visible
    this.observer.observe(this.more);
  }

  /** Shows items; with restart, only the first ones until the user scrolls again. */
  update(items, restart = false) {
    if (restart) this.shown = this.size;
    this.items = items;
    const visible = items.slice(0, this.shown).map(item => [this.key(item), item]);
    const focused = [...this.rows].find(([, row]) => row.node.contains(document.activeElement))?.[0];
    const keys = new Set(visible.map(([key]) => key));
    for (const [key, row] of this.rows) {
      if (keys.has(key)) continue;
      row.node.remove();
      this.rows.delete(key);
    }
    let next = this.body.firstChild;
    for (const [key, item] of visible) {
      const data = this.data(item), stamp = JSON.stringify(data);
      let row = this.rows.get(key);
      if (row?.stamp !== stamp) {
        const node = this.row(data);
        if (row?.node === next) next = node;
        row?.node.replaceWith(node);
        row = {stamp, node};
        this.rows.set(key, row);
      }
      if (next && next !== row.node && next.nextSibling === row.node) { // next has moved down
        next.remove();
        next = row.node;
      }
      if (next === row.node) next = next.nextSibling;
      else this.body.insertBefore(row.node, next);
    }
    this.more.hidden = items.length <= this.shown;
    if (!this.more.hidden) this.more.textContent = `Show more (${items.length - this.shown})`;
    this.empty.hidden = items.length > 0;
    const row = this.rows.get(focused);
    if (row && !row.node.contains(document.activeElement)) target(row.node)?.focus({preventScroll: true});
  }

  move(event) {
    const row = event.target.closest('ul.list > li');
    const to = {ArrowDown: row?.nextElementSibling, ArrowUp: row?.previousElementSibling}[event.key];
    if (!to || event.target.matches('input, textarea')) return;
    event.preventDefault();
    target(to)?.focus();
  }
}

const target = row => row.querySelector('a, button');

/** How far the clock of the agent is ahead, in milliseconds. */
export const clock = {skew: 0};

function age(time) {
  const s = Math.max(0, (Date.now() + clock.skew - time) / 1000);
  if (s < 5) return 'just now';
  if (s < 60) return `${Math.floor(s / 5) * 5} s ago`;
  if (s < 3600) return `${Math.floor(s / 60)} min ago`;
  return s < 2 * 86400 ? `${Math.floor(s / 3600)} h ago` : `${Math.floor(s / 86400)} days ago`;
}

/** Shows how long ago something was. refreshTimes keeps it current. */
export function ago(time) {
  const date = new Date(time);
  if (!time || Number.isNaN(date.getTime())) return null;
  return el('time', {datetime: date.toISOString(), title: String(date)}, age(date));
}

export function refreshTimes() {
  for (const node of document.querySelectorAll('time')) {
    const text = age(new Date(node.dateTime));
    if (node.textContent !== text) node.textContent = text;
  }
}

/** @type {(end: number) => string} */
function timeLeft(end) {
  const s = Math.max(0, Math.ceil((end - Date.now() - clock.skew) / 1000));
  /** @type {(n: number) => string} */
  const pad = n => String(n).padStart(2, '0');
  const minutes = Math.floor(s / 60);
  return `${minutes < 60 ? minutes : `${Math.floor(minutes / 60)}:${pad(minutes % 60)}`}:${pad(s % 60)}`;
}

/**
 * Shows the time until a moment. refreshCountdowns keeps it current.
 * @param {string} end
 * @returns {HTMLElement}
 */
export const countdown = end =>
  el('span.countdown', {role: 'timer', 'data-end': Date.parse(end), title: `Until ${new Date(end)}`}, timeLeft(Date.parse(end)));

export function refreshCountdowns() {
  for (const node of document.querySelectorAll('.countdown')) node.textContent = timeLeft(Number(node.getAttribute('data-end')));
}

/** Shows a time of the day. */
export const clockTime = time =>
  el('span.clock', {title: String(new Date(time))}, new Date(time).toTimeString().slice(0, 8));

const blocks = new WeakMap();

/**
 * Adds or removes a reason for a button to ignore clicks. Unlike a disabled one, it keeps the focus.
 * @type {(button: HTMLElement, reason: unknown, blocked: boolean) => void}
 */
export function block(button, reason, blocked) {
  const reasons = blocks.get(button) ?? new Set();
  blocks.set(button, reasons);
  if (blocked) reasons.add(reason);
  else reasons.delete(reason);
  button.setAttribute('aria-disabled', String(reasons.size > 0));
}

/** Returns a button that runs an action, and shows its error. */
export function action(label, run, props) {
  const error = el('span.error', {role: 'alert'});
  const button = el('button', {type: 'button', ...props, onclick: async () => {
    if (blocks.get(button)?.size) return;
    block(button, 'busy', true);
    error.textContent = '';
    try { await run(); } catch (problem) { error.textContent = problem.message; }
    block(button, 'busy', false);
  }}, label);
  return el('span.action', null, button, error);
}

const doubleClick = 700; // milliseconds

/**
 * Returns a function that shows some of a row of actions, and hides the others. A button that has just
 * appeared or moved ignores clicks, which were meant for the one that had its place.
 * @param {HTMLElement[]} actions
 * @returns {(offered: unknown[]) => void}
 */
export function offerer(actions) {
  for (const a of actions) a.hidden = true;
  return offered => {
    const first = actions.findIndex((a, i) => a.hidden !== !offered[i]);
    if (first < 0) return;
    const replaces = actions.some(a => !a.hidden), focused = actions.find(a => a.contains(document.activeElement));
    actions.forEach((a, i) => { a.hidden = !offered[i]; });
    const moved = actions.slice(first).filter(a => !a.hidden).map(a => a.firstChild), reason = Symbol();
    for (const button of replaces ? moved : []) {
      block(button, reason, true);
      setTimeout(() => block(button, reason, false), doubleClick);
    }
    if (focused?.hidden) (moved[0] ?? actions.findLast(a => !a.hidden)?.firstChild ?? focused.closest('main')).focus({preventScroll: true});
  };
}
