// The entries of the key-value store, and the page of an entry with its history and replication.

import {action, ago, block, countList, el, fill, link, List, offerer, statusLabel} from './dom.js';
import {bytes, compare, countBy, plural, statusOf, words} from './model.js';
import {Denied, drafts, get, loadEntries, may, noteRead, poller, send, setDraft, state} from './state.js';
import {filterField, tableHead} from './members.js';
import {rolloutForm, warnings} from './plan.js';
import {progress, running} from './deploys.js';

const readOnlyHint = () => el('p.hint', {hidden: true}, 'This session may not change entries. Sign in with a token of the level write.');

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
  const count = el('span.hint', {role: 'status'}), readOnly = readOnlyHint();
  const list = new List({
    key: e => e.key, row, data: e => ({...e, rollout: running(e.key)?.state}),
    empty: 'No entries. Entries are copied to every agent: use them for configuration that all members need.',
  });
  const update = restart => {
    loadEntries();
    add.hidden = !may('write');
    readOnly.hidden = may('write');
    const filter = words(input.value);
    if (!state.entries) {
      if (state.entriesProblem && count.textContent !== state.entriesProblem) count.textContent = state.entriesProblem;
      return;
    }
    noteRead(state.entriesRead, 'Protections');
    const found = [...state.entries.values()].filter(e => filter.every(w => e.key.toLowerCase().includes(w)));
    const text = plural(found.length, 'entry', 'entries');
    if (count.textContent !== text) count.textContent = text;
    list.update(found.sort((a, b) => compare(a.key, b.key)), restart);
  };
  return {title: 'Entries', update, node: el('section', null,
    el('h1', null, 'Entries'), el('div.toolbar', null, input, count, add, readOnly),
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

/**
 * Returns the versions of an entry, newest first. Their flags are texts, because numbers have only 53 bits.
 * @type {(key: string) => Promise<object[]>}
 */
async function readHistory(key) {
  const json = await (await send('gossip/history?' + new URLSearchParams({key}))).text();
  return JSON.parse(json.replace(/"flags":(\d+)/g, '"flags":"$1"')).entries; // quotes within texts are escaped
}

/** Returns the page of an entry. Its field has the user's draft, or else the present value. */
export function entry(key) {
  const info = el('p.lead'), notice = el('p.error', {role: 'alert'}), readOnly = readOnlyHint();
  const field = el('textarea', {id: 'value', rows: 5, spellcheck: 'false', readonly: true, oninput: () => edit(field.value)});
  const binary = el('p.empty', {hidden: true}, 'The value is not text. Read it with gossip kv get.');
  const guards = el('div', {role: 'status'}), result = el('div', {role: 'status'});
  let shown, text = null; // the present entry, and its value if that is text
  let ready = false, marked = false, saving = false;
  let problem, failure = ''; // the error of the last reading, and the text of that of the last action
  let readings = 0, readFor, readAt = 0; // readFor is the stamp in update that has caused the last reading
  let readStatus, compared; // compared is the version in the last comparison

  const present = () => shown?.version ?? 0;
  const flags = () => shown?.flags ?? '0';
  const compareAgain = () => { readStatus = poller('gossip/replication?' + new URLSearchParams({key})); };

  const edit = (typed, version = drafts.get(key)?.version ?? present()) => {
    setDraft(key, typed === text && !saving ? undefined : {text: typed, version});
    update();
  };

  /** Reads the present value and the history. Only the latest call has an effect. */
  const load = async () => {
    const reading = ++readings;
    readAt = Date.now();
    const {history, error} = await readHistory(key).then(history => ({history}), error => ({error}));
    if (reading !== readings) return;
    problem = error;
    if (history) {
      const before = present(), wasMarked = marked;
      shown = history[0]?.deleted ? undefined : history[0];
      text = shown ? decode(shown.value) : '';
      mark(history[0]?.protected ?? (!shown && marked)); // a key without a version has no history
      if (!ready || present() !== before || marked !== wasMarked) compareAgain();
      ready = true;
      if (!saving && drafts.get(key)?.text === text) setDraft(key);
      versions.update(history.map(({value, ...e}) => ({...e, text: decode(value), present: e.version === shown?.version})));
    }
    update();
  };

  const mark = isProtected => {
    if (marked && !isProtected) failure = ''; // a refusal because of the protection is outdated
    marked = Boolean(isProtected);
    const listed = state.entries?.get(key); // the stream does not report marks
    if (listed) listed.protected = marked;
  };

  /**
   * Returns a button that changes the entry. Its error is not beside it, because a change can hide it.
   * @type {(label: string, run: () => Promise<void>, props?: object) => HTMLElement}
   */
  const changer = (label, run, props) => action(label, async () => {
    failure = '';
    fill(result, {}, outcome);
    await run().catch(error => { failure = error.message; });
    update();
    load();
  }, props);

  /** @type {(verb: string, params?: object, body?: string) => Promise<object>} */
  const change = async (verb, params, body) => {
    const response = await (await send(`gossip/entries/${verb}?` + new URLSearchParams({key, ...params}), {method: 'POST', body})).json();
    fill(result, response, outcome);
    return response;
  };

  /**
   * Asks before a write that would end a rollout. The agent refuses that of a protected key.
   * @param {string} question asked in any case, unless it is empty
   * @returns {Promise<boolean>}
   */
  const confirmed = async question => {
    const [latest] = (await get('gossip/history?' + new URLSearchParams({key}))).entries;
    const ends = !latest?.protected && (latest?.rollout || running(key)) &&
      `This ends the running rollout of ${key}. All members get the change at once, without a drain.`;
    return ends ? confirm(`${ends} ${question || 'Save anyway?'}`) : !question || confirm(question);
  };
  const save = changer('Save', async () => {
    const sent = field.value, params = {flags: flags(), if: drafts.get(key)?.version ?? present()};
    saving = true;
    try {
      if (!await confirmed('')) return;
      const [written] = (await change('put', params, sent)).entries;
      [shown, text] = [{...written, flags: params.flags}, sent];
      compareAgain();
      const typed = drafts.get(key)?.text ?? sent; // the user may have continued
      setDraft(key, typed === sent ? undefined : {text: typed, version: written.version});
    } finally {
      saving = false;
    }
  }, {class: 'primary'});
  const discard = changer('Discard changes', async () => setDraft(key));
  const remove = changer('Delete', async () => {
    const version = present();
    if (!await confirmed(`Delete ${key} on all members?`)) return;
    await change('delete', {if: version});
    setDraft(key);
  }, {class: 'danger'});
  const protector = (label, verb) => changer(label, async () => {
    await change(verb);
    mark(verb === 'protect');
    compareAgain();
  });
  const actions = [save, discard, remove, protector('Protect', 'protect'), protector('Remove the protection', 'unprotect')];
  const offer = offerer(actions);

  const theirs = el('div');
  const keep = action('Keep my text', () => {
    failure = '';
    edit(field.value, present());
    field.focus();
  });
  const conflict = el('div.conflict', {hidden: true}, theirs, keep);
  const replication = el('div', {role: 'status'}), members = new List({key: m => m.name, row: copy, size: 30});
  const versions = new List({key: e => e.version, row: version, empty: 'This agent remembers no versions.', size: 20});
  const waves = rolloutForm(sent => drafts.get(key)?.text === sent.text && setDraft(key));
  const compareAll = action('Check again', () => {
    compareAgain();
    update();
  });

  function version(e) {
    const restore = () => {
      edit(e.text);
      field.focus();
    };
    const use = !e.deleted && e.text !== null && !e.present && may('write');
    return el('li.event.' + (e.deleted ? 'off' : 'ok'), null, ago(e.time), el('div', null,
      `${e.deleted ? 'deleted' : bytes(e.size)} by ${e.written_by}`, e.present && ' (present value)',
      use && [' ', el('button.plain', {type: 'button', onclick: restore}, 'Edit this version')],
      !e.deleted && e.text &&
        el('pre.value', null, e.text.length > 300 ? e.text.slice(0, 300) + ' …' : e.text)));
  }

  /** Compares the members. stage is that of the key's rollout. */
  const showReplication = stage => {
    const stamp = [stage, countBy(state.members.values(), statusOf)];
    const {value: status, error} = readStatus(stamp, Math.max(4000, 100 * state.members.size));
    fill(replication, [status, error], () => status ? verdict(status) : el('p.hint', null, error ?? 'Comparing the members …'));
    const faulty = m => m.candidate || !['same', 'unknown'].includes(m.status) || (m.handlers ?? []).some(h => h.state !== 'done');
    const all = status?.members ?? [];
    members.update(all.filter(faulty).concat(all.filter(m => !faulty(m) && m.handlers?.length)));
    if (!status) return;
    mark(status.protected);
    compared = status.entry?.version;
  };

  const update = () => {
    loadEntries();
    const rollout = running(key), stage = rollout && [rollout.id, rollout.state, rollout.wave, rollout.reason];
    if (ready) showReplication(stage);
    // The list lacks the agents' own keys, and a promotion does not change it on a member with the candidate.
    const stamp = JSON.stringify([state.entries && (state.entries.get(key)?.version ?? 0), compared, stage]);
    const retry = problem && !(problem instanceof Denied) && Date.now() - readAt > 4000;
    if (stamp !== readFor || retry) {
      readFor = stamp;
      load();
    }

    const draft = ready ? drafts.get(key) : undefined, value = draft?.text ?? text ?? '';
    const outdated = Boolean(draft) && !saving && draft.version !== present();
    const writable = may('write') && (text !== null || Boolean(draft));
    if (field.value !== value) field.value = value;
    field.readOnly = !writable;
    binary.hidden = !shown || text !== null || Boolean(draft);
    field.hidden = !binary.hidden || !ready && Boolean(problem);
    readOnly.hidden = may('write');
    conflict.hidden = !outdated;
    fill(theirs, outdated && [shown?.written_by, text], data => data && otherValue(...data));
    fill(notice, outdated ? 'This entry has changed since you began to edit. Your text is not saved. ' +
      'Discard it, or keep it and save it in place of the other value.' : failure || (problem?.message ?? ''), message => message);
    fill(guards, [marked, rollout], () => guardNotes(marked, rollout));
    offer([writable, draft, may('write') && shown, may('write') && ready && !marked && !key.startsWith('_'), may('write') && marked]);
    block(save.firstChild, 'nothing to save', outdated || !draft && Boolean(shown));
    waves.update(writable && draft && !outdated ? {key, text: draft.text, flags: flags(), version: draft.version} : null);
    if (!ready) return;
    fill(info, shown ? [shown.size, shown.time, shown.written_by] : null, e =>
      e ? [bytes(e[0]), ', changed ', ago(e[1]), ` by ${e[2]}`] : 'There is no entry with this key.');
  };

  return {title: key, update, level: () => problem instanceof Denied ? 'read' : 'write', node: el('section', null,
    el('p.crumbs', null, el('a', {href: link('entries')}, 'Entries')), el('h1.mono', null, key), info, guards,
    el('section.card', null, el('h2', null, el('label', {for: 'value'}, 'Value')), el('div.pair', null, field, conflict),
      binary, notice, readOnly, el('div.buttons', null, actions), result),
    waves.node,
    el('section.card', null, el('h2', null, 'Replication'), replication, members.node, compareAll),
    el('section.card', null, el('h2', null, 'History'), versions.node))};
}

/** @type {(writer: string | undefined, text: string | null) => (HTMLElement | false)[]} */
const otherValue = (writer, text) => [
  el('p.hint', null, writer === undefined ? 'The entry was deleted.' : `The other value, by ${writer}${text === null ? ', is not text.' : ':'}`),
  Boolean(text) && el('pre.value', {tabindex: 0}, text),
];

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
