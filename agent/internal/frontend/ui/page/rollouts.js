// Running and past rollouts, and the page of a rollout with its members, its diff and its controls.

import {ago, el, fill, link, List} from './dom.js';
import {plural, seconds, tone, words} from './model.js';
import {get, notify, onlyDiscovers, state} from './state.js';
import {noStableValue, rolloutControls} from './controls.js';
import {ended, failures, kind, outcome, progress, reason, rolloutById, rolloutRow, rolloutTitle, starter, subject, transition} from './deploys.js';
import {filterField, tableHead} from './members.js';
import {warnings} from './plan.js';

/**
 * @typedef {{name: string, wave: number, phase: string, note?: string, error?: string, waits?: string}} Member
 * @typedef {{
 *   service?: string, service_tags?: string[], tags?: Object<string, string>, members?: string[],
 *   by?: string, watch_seconds?: number, no_drain?: boolean, on_failure: string,
 *   ignore_checks?: string[], pause_after?: number, max_errors?: string, force?: boolean,
 *   restart?: boolean, repair?: boolean,
 * }} Options
 * @typedef {{
 *   id: string, key: string, state: string, reason?: string, revision: string, driver: string,
 *   stable_version?: number, options: Options, max_unavailable: number, wave: number, waves: number,
 *   updated: number, total: number, started: string, ended?: string, members?: Member[], warnings?: string[],
 *   unchanged?: number, needs_approval?: boolean, watch_ends?: string, started_by?: string, started_on?: string,
 *   services?: string[], undoes?: string, code?: string,
 * }} Rollout
 * @typedef {import('./deploys.js').Deploy} Deploy
 * @typedef {{title: string, node: HTMLElement, update: (restart?: boolean) => void}} View
 */

/**
 * Returns the list of rollouts. Those that have not ended come first.
 * @param {URLSearchParams} params
 * @returns {View}
 */
export function rollouts(params) {
  const input = filterField('rollouts', params.get('q') ?? '', 'Service, key, state or release', () => update(true));
  const notice = el('p.error', {role: 'alert'});
  const list = new List({
    key: r => r.id, row: rolloutRow,
    empty: 'No deploys. To start one, run: sudo gossip deploy SERVICE RELEASE. To change an entry in waves, edit it under Entries.',
  });
  const update = restart => {
    if (!state.rollouts) return;
    const filter = words(input.value), {rollouts: all, error} = state.rollouts;
    fill(notice, error ?? '', text => text);
    list.node.hidden = Boolean(error);
    list.update(all.filter(r => filter.every(w => `${r.key} ${r.state} ${outcome(r)} ${transition(r)}`.toLowerCase().includes(w)))
      .sort((a, b) => ended(a) - ended(b)), restart);
  };
  return {title: 'Deploys', update, node: el('section', null,
    el('h1', null, 'Deploys'), el('div.toolbar', null, input), notice,
    el('div.card.table', null, tableHead('rollout', ['Service or key', 'State', 'Change', 'Progress', 'Started']), list.node))};
}

/**
 * Returns the page of a rollout. The stream announces each revision, and the page then reads the members.
 * @param {string} id
 * @returns {View}
 */
export function rollout(id) {
  const query = '?' + new URLSearchParams({id});
  const head = el('div'), summary = el('div'), change = el('div'), notice = el('p.error', {role: 'alert'});
  const members = new List({key: item => item.key, row: item => item.member ? step(item.member) : wave(item)});
  /** @type {Rollout | undefined} */
  let shown;
  /** @type {string | null | undefined} */
  let diff;
  let requested = '', loading = false, problem = '';

  const controls = rolloutControls();
  const body = el('div', {hidden: true},
    el('section.card', null, summary, controls.node),
    el('div.columns', null,
      el('section.card', null, el('h2', null, 'Members'), members.node),
      el('section.card', null, el('h2', null, 'Change'), change)));

  /** @type {(revision: string) => Promise<void>} */
  const load = async revision => {
    loading = true;
    try {
      shown = await get('gossip/rollouts/status' + query);
      diff ??= (await get('gossip/rollouts/diff' + query)).diff; // the values never change, but a large one can arrive late
      requested = revision;
      problem = '';
      notify();
    } catch (error) { // the next update tries again
      problem = error.message;
      fill(notice, problem, text => text);
    }
    loading = false;
  };

  const view = {title: 'Rollout', node: el('section', null,
    el('p.crumbs', null, el('a', {href: link('rollouts')}, 'Deploys')), head, notice, body), update() {
    if (!state.rollouts) return;
    const listed = rolloutById(id);
    if (listed && listed.revision !== requested && !loading && state.link === 'live') load(listed.revision);
    const missing = 'This agent has no rollout with this ID. Agents keep only the latest rollouts.';
    fill(notice, state.rollouts.error ?? (listed ? problem : missing), text => text);
    body.hidden = !listed || !shown;
    const {from, to, can_undo, can_repeat, return_failed} = listed ?? {};
    const r = listed && shown ? {...shown, members: undefined, from, to, can_undo, can_repeat, return_failed} : null;
    fill(head, r, () => r ? heading(r) : el('h1', null, 'Rollout'));
    if (!r) return;
    view.title = rolloutTitle(shown.key);
    fill(summary, r, facts);
    fill(change, [diff === undefined, diff === null, from, to], () => diff !== undefined && difference(diff, r));
    members.update(byWave(shown));
    controls.update(r);
  }};
  return view;
}

/** @type {(r: Deploy) => HTMLElement[]} */
const heading = r => [
  el('h1', null, subject(r.key), ' ', r.to?.name && [el('span.release', null, transition(r)), ' '], el('span.pill.' + tone(outcome(r)), null, outcome(r))),
  el('p.lead', null, `${kind(r.key)} ${r.id}, started `, ago(r.started), ' ', starter(r), r.ended && [', ended ', ago(r.ended)], '. ',
    r.undoes && ['It undoes ', el('a', {href: link('rollouts', r.undoes)}, `${kind(r.key).toLowerCase()} ${r.undoes}`), '. '],
    el('a', {href: link('entries', r.key)}, 'Show the entry')),
];

/** @type {(r: Deploy) => (HTMLElement | string | false | undefined)[]} */
function facts(r) {
  const o = r.options;
  const selection = [o.service && !r.services && `service ${o.service}`, ...(o.service_tags ?? []).map(tag => `service tag ${tag}`),
    ...Object.entries(o.tags ?? {}).map(([name, value]) => `${name}=${value}`),
    o.members && plural(o.members.length, 'named member'), o.by && `one ${o.by} at a time`];
  const list = {
    Progress: progress(r),
    'At once': plural(r.max_unavailable, 'member') + (o.no_drain ? ', without a drain' : ''),
    'Watch after each wave': o.watch_seconds ? seconds(o.watch_seconds) : 'none',
    'On failure': o.on_failure,
    'Ignored checks': o.ignore_checks?.join(', '),
    Approval: o.pause_after && `after wave ${o.pause_after}`,
    'Maximum errors': o.max_errors,
    Force: o.force && 'does not pause to protect traffic',
    'Coordinated by': el('a', {href: link('members', r.driver)}, r.driver),
    Selection: selection.filter(Boolean).join(', '),
    Services: r.services?.length && r.services.flatMap((name, i) => [i > 0 && ', ', el('a', {href: link('services', name)}, name)]),
  };
  return [
    failures(r) && el('p.reason.bad', null, failures(r)),
    r.reason && el('p.reason.' + tone(outcome(r)), {role: !r.watch_ends && 'status'}, reason(r)),
    r.needs_approval && el('p.hint', null, 'The rollout continues when you approve it.'),
    !r.stable_version && ['rolling-back', 'rolled-back'].includes(r.state) && el('p.reason.warn', null, noStableValue),
    ...warnings(r),
    !ended(r) && el('progress', {max: r.total, value: r.updated, 'aria-label': 'Updated members'}),
    el('dl.facts.even', null, Object.entries(list).filter(([, value]) => value).map(([name, value]) =>
      el('div', null, el('dt', null, name), el('dd', null, value)))),
  ];
}

/**
 * Returns the rows of the members, with a heading before each wave.
 * @param {Rollout} r
 * @returns {({key: string, member: Member} | {key: string, wave: number, size: number, present: boolean})[]}
 */
function byWave(r) {
  return [...Map.groupBy(r.members ?? [], m => m.wave)].flatMap(([n, list]) => [
    {key: `wave/${n}`, wave: n, size: list.length, present: n === r.wave && !ended(r)},
    ...list.map(member => ({key: 'member/' + member.name, member}))]);
}

/** @type {(w: {wave: number, size: number, present: boolean}) => HTMLElement} */
const wave = w => el('li.wave', null, w.wave ? `Wave ${w.wave}` : 'In no wave',
  el('span.hint', null, plural(w.size, 'member'), w.present && ', current wave'));

/** The tones of the phases in which a member rests. In all others, it is busy. */
const resting = {
  skipped: 'off', waiting: 'off', updated: 'ok', unchanged: 'warn', left: 'warn', failed: 'bad',
  returned: 'off', withdrawn: 'warn', 'return-failed': 'bad',
};

/** @type {(m: Member) => HTMLElement} */
const step = m => el('li.instance.step', null,
  el('span.status.' + (m.error ? 'bad' : resting[m.phase] ?? 'busy'), null, m.phase),
  el('div', null, el('a', {href: link('members', m.name)}, m.name),
    m.waits && el('span.detail', null, m.waits),
    m.note && el('span.detail', null, m.note), m.error && el('pre', null, m.error)));

/** Limits the elements for a large value. */
const maxLines = 2000;

/**
 * Shows two releases, or the unified diff of values that have no names.
 * @param {string | null} text null if the agent does not have the values
 * @param {Deploy} r
 * @returns {HTMLElement | (HTMLElement | false)[]}
 */
function difference(text, r) {
  if (text === null && onlyDiscovers()) return el('p.empty', null, 'The values are not kept, or need a token.');
  if (text === null) return el('p.empty', null, 'This agent does not have the values. Agents keep only the latest ones.');
  const created = !r.stable_version && el('p.hint', null, 'The key did not exist before.');
  if (text === '') return created || el('p.empty', null, 'The candidate equals the stable value.');
  if (r.to?.name && (!r.from || r.from.name && r.from.name !== r.to.name)) return [created, el('p.release', null, transition(r))];
  const all = text.replace(/\n$/, '').split('\n'), notes = all.filter(line => line[0] === '\\').length;
  // The note about a missing final newline matters only if the two values differ in that.
  const lines = all.filter((line, i) => line[0] !== '\\' || r.from && notes === 1 && all[i - 1][0] !== ' ');
  return [created,
    el('pre.diff', {tabindex: 0}, lines.slice(0, maxLines).map(line =>
      el('span' + ({'+': '.ok', '-': '.bad'}[line[0]] ?? ''), null, line))),
    lines.length > maxLines && el('p.hint', null, `${plural(lines.length - maxLines, 'more line')} not shown.`)];
}
