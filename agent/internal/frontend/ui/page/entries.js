// The entries of the key-value store, and the page of an entry with its history and replication.

import {action, ago, countList, el, fill, link, List, statusLabel} from './dom.js';
import {bytes, compare, countBy, plural, words} from './model.js';
import {get, loadEntries, may, send, state} from './state.js';
import {filterField, tableHead} from './members.js';
import {rolloutForm, warnings} from './plan.js';
import {progress, running} from './deploys.js';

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
    key: e => e.key, row, data: e => ({...e, rollout: running(e.key)?.state}),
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
  el('span', null, e.written_by), (e.protected || e.rollout) &&
    el('span.detail', null, [e.protected && 'protected', e.rollout && `rollout ${e.rollout}`].filter(Boolean).join(', '))));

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
  const guards = el('div', {role: 'status'}), result = el('div', {role: 'status'});

  /** @type {(verb: string, params?: object, body?: string) => Promise<void>} */
  const change = async (verb, params, body) => {
    fill(result, {}, outcome);
    const response = await send(`gossip/entries/${verb}?` + new URLSearchParams({key, ...params}), {method: 'POST', body});
    fill(result, await response.json(), outcome);
  };

  /**
   * Asks before a write that would end a rollout. The agent refuses that of a protected key.
   * @param {string} question asked in any case, unless it is empty
   * @returns {Promise<boolean>}
   */
  const confirmed = async question => {
    const [present] = (await get('gossip/history?' + new URLSearchParams({key}))).entries;
    const ends = !present?.protected && (present?.rollout || running(key)) &&
      `This ends the running rollout of ${key}. All members get the change at once, without a drain.`;
    return ends ? confirm(`${ends} ${question || 'Save anyway?'}`) : !question || confirm(question);
  };
  const save = action('Save', async () => {
    if (!await confirmed('')) return;
    await change('put', {flags: shown?.flags ?? 0}, field.value);
    await load();
  }, {class: 'primary'});
  const discard = action('Discard changes', async () => { await load(); });
  const remove = action('Delete', async () => {
    if (!await confirmed(`Delete ${key} on all members?`)) return;
    await change('delete');
    await load();
  }, {class: 'danger'});
  const protect = action('Protect', () => change('protect').then(check));
  const unprotect = action('Remove the protection', () => change('unprotect').then(check));
  const buttons = el('div.buttons', null, save, discard, remove, protect, unprotect);
  const replication = el('div', {role: 'status'}), members = new List({key: m => m.name, row: copy, size: 30});
  const versions = new List({key: e => e.version, row: version, empty: 'This agent remembers no versions.', size: 20});
  const waves = rolloutForm();
  const compareAll = action('Check again', () => check());
  let shown, text = null; // the present value
  let started = false, ready = false, problem = '';
  let seen; // the version in the list of entries that is shown, or that caused the last reading
  let marked = false; // the key is protected
  let stage = '', following = false; // of the rollout at the last reading

  const edited = () => text !== null && field.value !== text;

  /** Shows the present value. */
  const load = async () => {
    const typed = field.value;
    const history = (await get('gossip/history?' + new URLSearchParams({key}))).entries;
    shown = history[0]?.deleted ? undefined : history[0];
    marked = Boolean(history[0]?.protected);
    text = shown ? decode(shown.value) : '';
    if (field.value === typed) field.value = text ?? ''; // the user may have begun to edit since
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
    marked = Boolean(status.protected);
    const listed = state.entries?.get(key); // the stream does not report marks
    if (listed) listed.protected = marked;
    update();
    const faulty = m => m.candidate || !['same', 'unknown'].includes(m.status) || (m.handlers ?? []).some(h => h.state !== 'done');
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
      !e.deleted && e.text &&
        el('pre.value', null, e.text.length > 300 ? e.text.slice(0, 300) + ' …' : e.text)));
  }

  const update = () => {
    loadEntries();
    const newest = state.entries?.get(key)?.version;
    if (newest === shown?.version) seen = newest;
    const news = state.entries && newest !== seen, rollout = running(key);
    const reached = rollout ? JSON.stringify([rollout.id, rollout.state, rollout.wave, rollout.reason]) : '';
    if (!started || news && !edited()) {
      started = true;
      seen = newest;
      stage = reached;
      load().catch(error => {
        problem = error.message;
        update();
      });
      return;
    }
    if (reached !== stage && !following) { // a promotion is no news on a member with the candidate
      [stage, following] = [reached, true];
      (rollout || edited() ? check() : load()).catch(error => { problem = error.message; }).finally(() => {
        following = false;
        update();
      });
    }
    fill(guards, [marked, rollout], () => guardNotes(marked, rollout));
    protect.hidden = !may('write') || !ready || marked || key.startsWith('_');
    unprotect.hidden = !may('write') || !marked;
    const message = problem ||
      (news ? 'This entry has changed since you began to edit. Save replaces the other change.' : '');
    if (notice.textContent !== message) notice.textContent = message;
    const writable = may('write') && text !== null;
    field.readOnly = !writable;
    binary.hidden = !shown || text !== null;
    field.hidden = !binary.hidden || !ready && Boolean(problem);
    save.hidden = !writable || !edited() && Boolean(shown);
    discard.hidden = !edited();
    waves.update(writable && edited() ? {key, text: field.value, flags: shown?.flags ?? 0, version: shown?.version ?? 0} : null);
    remove.hidden = !may('write') || !shown;
    if (!ready) return;
    fill(info, shown ? [shown.size, shown.time, shown.written_by] : null, e =>
      e ? [bytes(e[0]), ', changed ', ago(e[1]), ` by ${e[2]}`] : 'There is no entry with this key.');
  };

  return {title: key, update, node: el('section', null,
    el('p.crumbs', null, el('a', {href: link('entries')}, 'Entries')), el('h1.mono', null, key), info, guards,
    el('section.card', null, el('h2', null, el('label', {for: 'value'}, 'Value')), field, binary, notice, buttons, result),
    waves.node,
    el('section.card', null, el('h2', null, 'Replication'), replication, members.node, compareAll),
    el('section.card', null, el('h2', null, 'History'), versions.node))};
}

/** @type {(marked: boolean, r?: import('./rollouts.js').Rollout) => (HTMLElement | false | undefined)[]} */
const guardNotes = (marked, r) => [
  r && el('p.reason.warn', null, el('a', {href: link('rollouts', r.id)}, `Rollout ${r.id}`), ` is ${r.state}: ${progress(r)}. `,
    r.stable_version ? 'This page shows the stable value.' : 'The key has no stable value.'),
  marked && el('p.lead', null, 'This key is protected: only a rollout changes it. Edit the value and roll it out, ' +
    'or use gossip rollout start.'),
];

/**
 * Describes what a change has done besides its purpose.
 * @param {{superseded_rollouts?: string[], unchanged?: string[], warnings?: string[]}} response
 * @returns {(HTMLElement | HTMLElement[] | undefined)[]}
 */
const outcome = response => [
  response.superseded_rollouts && el('p.reason.warn', null, 'This change has ended the rollout. All members get it at once.'),
  response.unchanged && el('p.hint', null, 'The key has this value. Nothing was changed.'),
  warnings(response),
];

/**
 * Describes the result of a comparison. Members can have the same version while their handlers fail.
 * @param {{
 *   members: {status: string, candidate?: boolean, handlers?: {state: string}[]}[],
 *   failed?: string[], isolated?: string, rollout?: object,
 * }} status
 * @returns {(HTMLElement | false)[]}
 */
function verdict({members, failed = [], isolated, rollout}) {
  const counts = countBy(members, m => m.status), {same = 0, other = 0, missing = 0, silent = 0, unknown = 0} = counts;
  const failing = members.filter(m => m.handlers?.some(h => h.state === 'failed')).length;
  const line = (show, status, text) => Boolean(show) && el('p.verdict', null, statusLabel(status, text));
  return [
    line(isolated, 'warn', 'This agent is isolated, and cannot compare all members.'),
    line(other + missing, 'warn', `${plural(other + missing, 'member differs', 'members differ')}.`),
    line(silent, 'warn', `${plural(silent, 'member does', 'members do')} not answer.`),
    line(rollout, 'warn',
      `A rollout has not ended: ${members.filter(m => m.candidate).length} of ${plural(members.length, 'member')} have its candidate.`),
    line(!isolated && !rollout && same + unknown === members.length, 'ok',
      `${unknown ? `${same} of` : 'All'} ${plural(members.length, 'member')} have this version.`),
    line(failing, 'failed', `A handler fails on ${plural(failing, 'member')}.`),
    line(failed.length, 'left', `${plural(failed.length, 'failed member is', 'failed members are')} not compared.`),
    same < members.length && countList(counts),
  ];
}

const copy = m => el('li.instance', null, m.candidate ? statusLabel('warn', 'candidate') : statusLabel(m.status), el('div', null,
  el('a', {href: link('members', m.name)}, m.name), (!m.candidate && m.handlers || []).map(h =>
    el('div.detail', null, statusLabel(h.state), ' ', el('code', null, h.command), h.output && el('pre', null, h.output)))));
