// A form that rolls out the edited value of an entry. It shows the plan before anything changes.

import {action, clock, clockTime, el, fill, link} from './dom.js';
import {plural} from './model.js';
import {send} from './state.js';

/** @typedef {import('./rollouts.js').Rollout} Rollout */
/** @typedef {{key: string, text: string, flags: string, version: number}} Change version 0: a new key */

const mostNames = 10; // of a wave

/** @type {(text: string) => string} */
const base64 = text => btoa(Array.from(new TextEncoder().encode(text), byte => String.fromCharCode(byte)).join(''));

/** @type {(r: {warnings?: string[]}) => HTMLElement[]} */
export const warnings = r => (r.warnings ?? []).map(text => el('p.reason.warn', null, `Warning: ${text}`));

/**
 * Returns the form. Its update takes the change that the user has typed, or null to hide the form.
 * @param {(change: Change) => void} started
 * @returns {{node: HTMLElement, update: (change: Change | null) => void}}
 */
export function rolloutForm(started) {
  const text = {autocomplete: 'off', spellcheck: 'false', oninput: () => update(change)};
  const service = el('input', {...text, id: 'service', placeholder: 'web'});
  const tag = el('input', {...text, id: 'tag', placeholder: 'role=web'});
  const ignore = el('input', {...text, id: 'ignore-checks', placeholder: 'role, lag'});
  const pauseAfter = el('input', {...text, id: 'pause-after', inputmode: 'numeric', placeholder: '1'});
  const maxErrors = el('input', {...text, id: 'max-errors', placeholder: '5%'});
  const force = el('input', {type: 'checkbox', id: 'force', onchange: () => update(change)});
  const result = el('div', {role: 'status'});
  /** @type {Change | null} */
  let change = null;
  /** @type {{request: string, plan: Rollout, time: number} | undefined} */
  let planned;

  const inputs = () => JSON.stringify([change, force.checked, [service, tag, ignore, pauseAfter, maxErrors].map(i => i.value)]);

  /** @type {(dryRun: boolean) => Promise<Rollout>} */
  const request = async dryRun => {
    const [, name, value] = /^([^=]+)=(.*)$/.exec(tag.value.trim()) ?? [];
    if (tag.value.trim() && !name) throw new Error('Write the tag as KEY=VALUE.');
    if (!/^\d{0,6}$/.test(pauseAfter.value.trim())) throw new Error('Write the wave as a number.');
    const options = {
      service: service.value.trim(), tags: name ? {[name]: value} : undefined,
      ignore_checks: ignore.value.split(',').map(check => check.trim()).filter(Boolean),
      pause_after: Number(pauseAfter.value), max_errors: maxErrors.value.trim(), force: force.checked,
    };
    const body = {key: change.key, value: base64(change.text), if: change.version, options, dry_run: dryRun};
    const json = `{"flags":${change.flags},${JSON.stringify(body).slice(1)}`; // a number would round the flags
    return (await send('gossip/rollouts/start', {method: 'POST', body: json})).json();
  };
  const show = action('Show the plan', async () => {
    planned = {request: inputs(), plan: await request(true), time: Date.now() + clock.skew};
    update(change);
  });
  const start = action('Start the rollout', async () => {
    const plan = await request(true); // the cluster may have changed since
    if (JSON.stringify(outline(plan)) !== JSON.stringify(outline(planned.plan))) {
      Object.assign(planned, {plan, time: Date.now() + clock.skew});
      update(change);
      throw new Error('The plan has changed. Read it again.');
    }
    const sent = change, {id} = await request(false);
    started(sent);
    location.hash = link('rollouts', id);
  }, {class: 'primary'});
  const node = el('section.card', {hidden: true}, el('h2', null, 'Or roll it out in waves'),
    el('div.toolbar', null, el('fieldset', null,
      el('label', null, 'Members with the service', service), el('label', null, 'Members with the tag', tag), show)),
    el('details', null, el('summary', null, 'More options'), el('div.toolbar', null, el('fieldset', null,
      el('label', null, 'Ignore these checks', ignore), el('label', null, 'Wait for approval after wave', pauseAfter),
      el('label', null, 'Maximum share of 5xx', maxErrors), el('label', null, 'Do not pause to protect traffic', force)))),
    result, el('div.buttons', null, start));

  /** @type {(next: Change | null) => void} */
  function update(next) {
    change = next;
    node.hidden = !change;
    if (planned?.request !== inputs()) planned = undefined;
    start.hidden = !planned;
    fill(result, planned ? [outline(planned.plan), planned.time] : [], ([plan, time]) =>
      plan && [...describe(plan), el('p.hint', null, 'Planned at ', clockTime(time))]);
  }
  return {node, update};
}

/**
 * Returns the parts of a plan that the user confirms.
 * @param {Rollout} r
 * @returns {Partial<Rollout>}
 */
const outline = ({total, max_unavailable, options, warnings, members}) => ({total, max_unavailable, options, warnings, members});

/** @type {(r: Rollout) => (HTMLElement | HTMLElement[])[]} */
const describe = r => [
  warnings(r),
  el('p', null, `${plural(r.total, 'member')}, at most ${r.max_unavailable} at once. On failure: ${r.options.on_failure}.`),
  [...Map.groupBy(r.members ?? [], m => m.wave)].map(([wave, list]) => el('p.detail', null,
    wave ? `Wave ${wave}: ` : 'In no wave: ',
    list.slice(0, mostNames).map(m => m.note ? `${m.name} (${m.note})` : m.name).join(', '),
    list.length > mostNames && ` and ${list.length - mostNames} more`)),
];
