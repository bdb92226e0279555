// The entries of the key-value store, and the page of an entry with its history and replication.

import {action, ago, countList, el, fill, link, List, statusLabel} from './dom.js';
import {compare, countBy, plural, words} from './model.js';
import {get, loadEntries, may, send, state} from './state.js';
import {filterField, tableHead} from './members.js';
import {rolloutForm} from './plan.js';

const bytes = n => n < 1024 ? plural(n, 'byte') : `${(n / 1024).toFixed(1)} KiB`;

export function entries(params) {
  const input = filterField('entries', params.get('q') ?? '', 'Part of a key', () => update(true));
  const key = el('input', {
    'aria-label': 'New key', placeholder: 'New key, such as app/timeout', required: true,
    autocomplete: 'off', spellcheck: 'false',
  });
  const open = event => {
    event.preventDefault();
    location.hash = link('entries', key.value);
  };
  const add = el('form.toolbar.add', {onsubmit: open}, key, el('button', null, 'Add'));
  const count = el('span.hint', {role: 'status'});
  const list = new List({
    key: e => e.key, row,
    empty: 'No entries. Entries are copied to every agent: use them for configuration that all members need.',
  });
  const update = restart => {
    loadEntries();
    add.hidden = !may('write');
    const filter = words(input.value);
    if (!state.entries) {
      if (state.entriesProblem && count.textContent !== state.entriesProblem) count.textContent = state.entriesProblem;
      return;
    }
    const found = [...state.entries.values()].filter(e => filter.every(w => e.key.toLowerCase().includes(w)));
    const text = plural(found.length, 'entry', 'entries');
    if (count.textContent !== text) count.textContent = text;
    list.update(found.sort((a, b) => compare(a.key, b.key)), restart);
  };
  return {title: 'Entries', update, node: el('section', null,
    el('h1', null, 'Entries'), el('div.toolbar', null, input, count, add),
    el('div.card.table', null, tableHead('entry', ['Key', 'Size', 'Changed', 'By']), list.node))};
}

const row = e => el('li', null, el('a.row.entry', {href: link('entries', e.key)},
  el('span.name.mono', null, e.key), el('span', null, bytes(e.size)), el('span', null, ago(e.time)),
  el('span', null, e.written_by)));

/** Returns the text of a value in base64, or null if it is binary. */
function decode(value) {
  const data = Uint8Array.from(atob(value ?? ''), c => c.charCodeAt(0));
  try {
    const text = new TextDecoder('utf-8', {fatal: true, ignoreBOM: true}).decode(data);
    return /[\0\r]/.test(text) ? null : text; // a text field would change these characters
  } catch {
    return null;
  }
}

/** Returns the page of an entry. */
export function entry(key) {
  const info = el('p.lead'), notice = el('p.error', {role: 'alert'});
  const field = el('textarea', {id: 'value', rows: 5, spellcheck: 'false', readonly: true, oninput: () => update()});
  const binary = el('p.empty', {hidden: true}, 'The value is not text. Read it with gossip kv get.');
  const save = action('Save', async () => {
    await send('gossip/entries/put?' + new URLSearchParams({key, flags: shown?.flags ?? 0}), {method: 'POST', body: field.value});
    await load();
  }, {class: 'primary'});
  const discard = action('Discard changes', async () => { await load(); });
  const remove = action('Delete', async () => {
    if (!confirm(`Delete ${key} on all members?`)) return;
    await send('gossip/entries/delete?' + new URLSearchParams({key}), {method: 'POST'});
    await load();
  }, {class: 'danger'});
  const buttons = el('div.buttons', null, save, discard, remove);
  const replication = el('div', {role: 'status'}), members = new List({key: m => m.name, row: copy, size: 30});
  const versions = new List({key: e => e.version, row: version, empty: 'This agent remembers no versions.', size: 20});
  const waves = rolloutForm();
  const compareAll = action('Check again', () => check());
  let shown, text = null; // the present value
  let started = false, ready = false, problem = '';
  let seen; // the version in the list of entries that is shown, or that caused the last reading

  const edited = () => text !== null && field.value !== text;

  /** Shows the present value. */
  const load = async () => {
    const history = (await get('gossip/history?' + new URLSearchParams({key}))).entries;
    shown = history[0]?.deleted ? undefined : history[0];
    text = shown ? decode(shown.value) : '';
    field.value = text ?? '';
    ready = true;
    problem = '';
    versions.update(history.map(({value, ...e}) =>
      ({...e, text: decode(value), present: e.version === shown?.version})));
    update();
    await check();
  };

  /** Compares the members. */
  const check = async () => {
    fill(replication, [], () => el('p.hint', null, 'Comparing the members …'));
    const status = await get('gossip/replication?' + new URLSearchParams({key}));
    const faulty = m => !['same', 'unknown'].includes(m.status) || (m.handlers ?? []).some(h => h.state !== 'done');
    fill(replication, status, verdict);
    members.update(status.members.filter(faulty).concat(status.members.filter(m => !faulty(m) && m.handlers?.length)));
  };

  function version(e) {
    const edit = () => {
      field.value = e.text;
      update();
      field.focus();
    };
    const use = !e.deleted && e.text !== null && !e.present && may('write');
    return el('li.event.' + (e.deleted ? 'off' : 'ok'), null, ago(e.time), el('div', null,
      `${e.deleted ? 'deleted' : bytes(e.size)} by ${e.written_by}`, e.present && ' (present value)',
      use && [' ', el('button.plain', {type: 'button', onclick: edit}, 'Edit this version')],
      !e.deleted && e.text && !e.present &&
        el('pre', null, e.text.length > 300 ? e.text.slice(0, 300) + ' …' : e.text)));
  }

  const update = () => {
    loadEntries();
    const newest = state.entries?.get(key)?.version;
    if (newest === shown?.version) seen = newest;
    const news = state.entries && newest !== seen;
    if (!started || news && !edited()) {
      started = true;
      seen = newest;
      load().catch(error => { problem = error.message; });
      return;
    }
    const message = problem ||
      (news ? 'This entry has changed since you began to edit. Save replaces the other change.' : '');
    if (notice.textContent !== message) notice.textContent = message;
    const writable = may('write') && text !== null;
    field.readOnly = !writable;
    field.hidden = Boolean(shown) && text === null;
    binary.hidden = !field.hidden;
    save.hidden = !writable || !edited() && Boolean(shown);
    discard.hidden = !edited();
    waves.update(writable && edited() ? {key, text: field.value, flags: shown?.flags ?? 0, version: shown?.version ?? 0} : null);
    remove.hidden = !may('write') || !shown;
    if (!ready) return;
    fill(info, shown ? [shown.size, shown.time, shown.written_by] : null, e =>
      e ? [bytes(e[0]), ', changed ', ago(e[1]), ` by ${e[2]}`] : 'There is no entry with this key.');
  };

  return {title: key, update, node: el('section', null,
    el('p.crumbs', null, el('a', {href: link('entries')}, 'Entries')), el('h1.mono', null, key), info,
    el('section.card', null, el('h2', null, el('label', {for: 'value'}, 'Value')), field, binary, notice, buttons), waves.node,
    el('section.card', null, el('h2', null, 'Replication'), replication, members.node, compareAll),
    el('section.card', null, el('h2', null, 'History'), versions.node))};
}

/**
 * Describes the result of a comparison. Members can have the same version while their handlers fail.
 * @param {{members: {status: string, handlers?: {state: string}[]}[], failed?: string[], isolated?: string}} status
 * @returns {(HTMLElement | false)[]}
 */
function verdict({members, failed = [], isolated}) {
  const counts = countBy(members, m => m.status), {same = 0, other = 0, missing = 0, silent = 0, unknown = 0} = counts;
  const failing = members.filter(m => m.handlers?.some(h => h.state === 'failed')).length;
  const line = (show, status, text) => Boolean(show) && el('p.verdict', null, statusLabel(status, text));
  return [
    line(isolated, 'warn', 'This agent is isolated, and cannot compare all members.'),
    line(other + missing, 'warn', `${plural(other + missing, 'member differs', 'members differ')}.`),
    line(silent, 'warn', `${plural(silent, 'member does', 'members do')} not answer.`),
    line(!isolated && same + unknown === members.length, 'ok',
      `${unknown ? `${same} of` : 'All'} ${plural(members.length, 'member')} have this version.`),
    line(failing, 'failed', `A handler fails on ${plural(failing, 'member')}.`),
    line(failed.length, 'left', `${plural(failed.length, 'failed member is', 'failed members are')} not compared.`),
    same < members.length && countList(counts),
  ];
}

const copy = m => el('li.instance', null, statusLabel(m.status), el('div', null,
  el('a', {href: link('members', m.name)}, m.name), (m.handlers ?? []).map(h =>
    el('div.detail', null, statusLabel(h.state), ' ', el('code', null, h.command), h.output && el('pre', null, h.output)))));
