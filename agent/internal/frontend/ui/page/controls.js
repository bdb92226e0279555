// The buttons of a rollout. Each request names what the page has shown, so the agent refuses it if that has changed.

import {action, el, link, offerer} from './dom.js';
import {ended, releaseName} from './deploys.js';
import {may, send, state} from './state.js';

/** @typedef {import('./deploys.js').Deploy} Deploy */

export const noStableValue =
  'The key has no stable value: handlers run as for a deletion, so members may still run the candidate.';

/**
 * Reports whether only the present watch remains before the promotion.
 * @type {(r: Deploy) => boolean}
 */
const lastWatch = r => r.wave === r.waves && r.updated + (r.unchanged ?? 0) === r.total && r.options.pause_after !== r.wave;

/** @type {(r: Deploy) => string} */
const repeatQuestion = r =>
  `Roll out ${r.to?.name ?? 'the value of this rollout'} to ${r.key} again, with the same options?`;

/**
 * @typedef {object} Control
 * @property {string} label
 * @property {string} verb its route below rollouts/
 * @property {string} [look] the class of the button
 * @property {(r: Deploy) => unknown} offered
 * @property {(r: Deploy) => string} [question]
 * @property {boolean} [exact] it accepts what the page shows, so the rollout must have the same revision
 */

/** @type {Control[]} */
const controls = [
  {label: 'Approve', verb: 'approve', look: 'primary', exact: true, offered: r => r.needs_approval},
  {label: 'Resume', verb: 'resume', look: 'primary', exact: true, offered: r => r.state === 'paused' && !r.needs_approval},
  {label: 'Pause', verb: 'pause', offered: r => r.state === 'running'},
  {
    label: 'Skip the watch', verb: 'skip-watch', exact: true, offered: r => r.watch_ends && !lastWatch(r),
    question: r => `End the watch of wave ${r.wave} now? The checks run once more, and then the rollout of ${r.key} continues.`,
  },
  {
    label: 'Promote now', verb: 'skip-watch', exact: true, offered: r => r.watch_ends && lastWatch(r),
    question: r => `End the last watch now? If the checks pass, ${r.to?.name ?? 'the candidate'} becomes the stable value of ${r.key}.`,
  },
  {
    label: 'Abort', verb: 'abort', look: 'danger', offered: r => !ended(r) && r.state !== 'rolling-back',
    question: r => `Abort the rollout of ${r.key}? ` +
      (r.stable_version ? `All members return to ${r.from?.name ?? 'the stable value'}.` : noStableValue),
  },
  {
    label: 'Undo', verb: 'undo', offered: r => r.can_undo,
    question: r => `Roll out the value that ${r.key} had before ${r.to?.name ?? 'this rollout'}, with the same options?`,
  },
  {label: 'Retry', verb: 'repeat', offered: r => r.can_repeat && r.state !== 'promoted', question: repeatQuestion},
  {label: 'Go back to this release', verb: 'repeat', offered: r => r.can_repeat && r.state === 'promoted', question: repeatQuestion},
];

/**
 * Returns the buttons. Their update takes the rollout as the page shows it.
 * @returns {{node: HTMLElement, update: (r: Deploy) => void}}
 */
export function rolloutControls() {
  /** @type {Deploy} */
  let shown;
  /** @type {import('./deploys.js').Deployed | undefined} */
  let stable;
  const refusal = el('p.error', {role: 'alert'}); // outside the buttons, because a change hides them

  /** @type {(c: Control) => Promise<void>} */
  const run = async ({verb, exact, question}) => {
    const r = shown, params = new URLSearchParams({key: r.key, id: r.id});
    if (exact) params.set('revision', r.revision);
    if (verb === 'repeat') params.set('if', String(stable?.version ?? 0));
    refusal.textContent = '';
    if (question && !confirm(question(r) + (verb === 'repeat' ? ` It replaces ${releaseName(stable?.release)}.` : ''))) return;
    try {
      const result = await (await send(`gossip/rollouts/${verb}?${params}`, {method: 'POST'})).json();
      if (result.id !== r.id) location.hash = link('rollouts', result.id);
    } catch (error) {
      refusal.textContent = /** @type {Error} */ (error).message;
    }
  };
  const buttons = controls.map(c => action(c.label, () => run(c), {class: c.look})), offer = offerer(buttons);
  const denied = el('p.hint', null, 'This session may not change rollouts. Sign in with a token of the level write.');
  const row = el('div.buttons', null, buttons, denied);
  return {node: el('div', null, row, refusal), update(r) {
    shown = r;
    stable = state.rollouts?.deployed.find(d => d.key === r.key);
    offer(controls.map(c => may('write') && c.offered(r)));
    denied.hidden = may('write');
    row.hidden = !controls.some(c => c.offered(r));
  }};
}
