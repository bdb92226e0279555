// What several views show of deploys: releases, the state of rollouts, and the list of deployed keys.

import {ago, clock, countdown, el, fill, link, List, statusLabel} from './dom.js';
import {bytes, number, plural} from './model.js';
import {state} from './state.js';

/**
 * @typedef {{name?: string, size: number}} Release only a short line of text has a name
 * @typedef {import('./rollouts.js').Rollout} Rollout
 * @typedef {Rollout & {
 *   from?: Release, to?: Release, can_undo?: boolean, can_repeat?: boolean, return_failed?: string[],
 * }} Deploy
 * @typedef {{key: string, release?: Release, version: number, time?: string, rollout?: string, later_rollout?: string}} Deployed
 * @typedef {{rollouts: Deploy[], deployed: Deployed[], error?: string}} Deploys
 */

const hour = 3600_000;

/** @type {() => Deploy[]} */
export const allRollouts = () => state.rollouts?.rollouts ?? [];

/** @type {(id?: string) => Deploy | undefined} */
export const rolloutById = id => allRollouts().find(r => r.id === id);

/** @type {(r: Rollout) => boolean} */
export const ended = r => ['promoted', 'rolled-back', 'superseded'].includes(r.state);

/** @type {(key: string) => Deploy | undefined} */
export const running = key => allRollouts().find(r => r.key === key && !ended(r));

/**
 * Returns the state of a rollout in the words of its command, unless that would hide broken members.
 * @type {(r: Deploy) => string}
 */
export const outcome = r => r.return_failed ? 'rollback failed'
  : r.state !== 'promoted' ? r.state
  : r.code === 'members-failed' ? 'partly failed'
  : kind(r.key) === 'Deploy' ? 'deployed' : r.state;

/** @type {(names: string[]) => string} */
const some = names => names.slice(0, 3).join(', ') + (names.length > 3 ? ` and ${names.length - 3} more` : '');

/** @type {(r: Deploy) => string} */
export const failures = r => r.return_failed ? `The rollback has failed on ${some(r.return_failed)}.` : '';

/** @type {(r: Rollout) => string} */
const reinstall = r => r.options.restart ? 'restart' : r.options.repair ? 'repair' : '';

/** @type {(time?: string) => boolean} */
const inLastHour = time => Date.now() + clock.skew - Date.parse(time ?? '') < hour;

/**
 * Returns the rollouts that their tab counts. One that was rolled back counts for an hour, unless its
 * key has had another change since.
 * @returns {Deploy[]}
 */
export const troubledRollouts = () => allRollouts().filter(r => r.state === 'rolled-back'
  ? inLastHour(r.ended) && state.rollouts?.deployed.some(d => d.later_rollout === r.id)
  : r.state === 'paused' || r.state === 'rolling-back');

/** @type {Object<string, string>} */
const verbs = {
  'rolled-back': 'was rolled back', promoted: 'was promoted', deployed: 'succeeded', superseded: 'was ended by a write',
  'rollback failed': 'could not be rolled back', 'partly failed': 'ended with failed members',
};

/**
 * Returns the starts and ends of rollouts in the last hour.
 * @returns {{key: string, time: number, kind: string, rollout: string, subject: string, verb: string, text: string}[]}
 */
export const rolloutChanges = () => allRollouts().flatMap(r => [
  {time: r.started, kind: 'update', verb: 'started'},
  ...ended(r) ? [{time: r.ended, kind: outcome(r), verb: verbs[outcome(r)]}] : [],
].filter(c => inLastHour(c.time)).map(c => ({
  ...c, key: `${r.id} ${c.kind}`, time: Date.parse(c.time ?? ''), rollout: r.id, subject: rolloutTitle(r.key), text: transition(r),
})));

/** @type {(release?: Release) => string} */
export const releaseName = release => release ? release.name ?? `(${bytes(release.size)})` : '(no value)';

/**
 * Returns "v1 → v3" or "restart of v1", or "" if the agent does not show the values.
 * @type {(r: Deploy) => string}
 */
export const transition = r => reinstall(r) ? reinstall(r) + (r.to ? ` of ${releaseName(r.to)}` : '')
  : r.to ? `${releaseName(r.from)} → ${releaseName(r.to)}` : '';

/** @type {(r: Rollout) => string} */
export const progress = r => ended(r) && r.state !== 'promoted' ? `ended in wave ${r.wave} of ${r.waves}`
  : (ended(r) ? '' : `wave ${r.wave} of ${r.waves}, `) + `${number(r.updated)} of ${number(r.total)} updated` +
    (r.unchanged ? `, ${number(r.unchanged)} unchanged` : '');

/**
 * Returns why a rollout waits or has ended. A watch counts down.
 * @type {(r: Rollout) => string | (string | HTMLElement)[] | undefined}
 */
export const reason = r => r.watch_ends ? [`Watching wave ${r.wave}: `, countdown(r.watch_ends), ' left'] : r.reason;

/**
 * Returns who has started a rollout.
 * @type {(r: Rollout) => string}
 */
export const starter = r => [r.started_by && `by ${r.started_by}`, r.started_on && `on ${r.started_on}`].filter(Boolean).join(' ');

/**
 * Returns the service whose release a key is, or else the key.
 * @param {string} key
 * @returns {string}
 */
export const subject = key => /^deploy\/([^/]+)\/release$/.exec(key)?.[1] ?? key;

/** @type {(key: string) => 'Deploy' | 'Rollout'} */
export const kind = key => subject(key) === key ? 'Rollout' : 'Deploy';

/**
 * Names a deploy by its service, and any other rollout by its key.
 * @param {string} key
 * @returns {string}
 */
export const rolloutTitle = key => `${kind(key)} of ${subject(key)}`;

/**
 * Returns the row of a rollout in a list.
 * @param {Deploy} r
 * @param {string} [release] replaces the transition
 * @returns {HTMLElement}
 */
export const rolloutRow = (r, release = transition(r)) => el('li', null, el('a.row.rollout', {href: link('rollouts', r.id)},
  el('span.name.mono', {title: r.key}, subject(r.key)), el('span', null, statusLabel(outcome(r))),
  el('span.release', {title: release}, release), el('span', null, progress(r)),
  el('span.started', null, ago(r.started), el('span.hint', null, ' ', starter(r))),
  failures(r) && el('span.detail', null, failures(r)), r.reason && el('span.detail.clamp', null, reason(r))));

/** @type {(d: Deployed) => HTMLElement} */
const writtenRow = d => el('li', null, el('a.row.rollout', {href: link('entries', d.key)},
  el('span.name.mono', {title: d.key}, subject(d.key)), el('span', null, statusLabel('written')),
  el('span.release', null, releaseName(d.release)), el('span', null, 'without a rollout'), el('span', null, ago(d.time))));

/**
 * Returns the keys whose rollouts select a service.
 * @param {string} service
 * @returns {Deployed[]}
 */
export const deployedFor = service => (state.rollouts?.deployed ?? [])
  .filter(d => allRollouts().some(r => r.key === d.key && r.services?.includes(service)));

/**
 * Returns a card with a row for each key: its running or failed rollout, or else its release.
 * @param {number} most rows
 * @returns {{node: HTMLElement, update: (deployed: Deployed[]) => void}}
 */
export function deployCard(most) {
  /** @typedef {{deployed: Deployed, later?: Deploy, promoted?: Deploy}} Item */
  const list = new List({
    key: (/** @type {Item} */ i) => i.deployed.key,
    row: (/** @type {Item} */ {deployed, later, promoted}) => later ? rolloutRow(later)
      : promoted ? rolloutRow(promoted, reinstall(promoted) ? transition(promoted) : releaseName(deployed.release))
      : writtenRow(deployed),
  });
  const more = el('span.hint');
  const node = el('section.card.table.deploys', {hidden: true}, el('h2.split', null, 'Deploys', more), list.node);
  return {node, update(deployed) {
    const items = deployed.map(d => ({deployed: d, later: rolloutById(d.later_rollout), promoted: rolloutById(d.rollout)}));
    /** @type {(i: Item) => number} */
    const rank = i => !i.later ? 2 : Number(ended(i.later));
    /** @type {(i: Item) => number} */
    const time = i => Date.parse(i.later?.started ?? i.deployed.time ?? '');
    node.hidden = items.length === 0;
    list.update(items.sort((a, b) => rank(a) - rank(b) || time(b) - time(a)).slice(0, most));
    fill(more, items.length - most, (/** @type {number} */ n) => n > 0 && el('a', {href: link('rollouts')}, plural(n, 'more key')));
  }};
}
