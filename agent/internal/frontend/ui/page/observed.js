// What each instance of a service runs, and what its clients get.

import {el, statusLabel} from './dom.js';
import {number} from './model.js';
import {poller, state} from './state.js';

/**
 * @typedef {{release?: string, differences?: {code: string, text: string}[]}} Observation
 * @typedef {{node: string, id: string, per_second: number, failed_share: number}} Requests
 * @typedef {{runs?: Observation, requests?: Requests}} Seen
 */

/**
 * Returns a function that returns the last answers of the hosts and load balancers of a service, with
 * notes on what is missing. They are asked only while a view calls it.
 * @param {string} service
 * @returns {(instances: number) => {of: (member: string, id: string) => Seen, notes: string[]}}
 */
export function observer(service) {
  const query = '?' + new URLSearchParams({service});
  const readHosts = poller('gossip/deploys' + query), readRequests = poller('gossip/requests' + query);
  return instances => {
    const rollout = state.rollouts?.rollouts.find(r => r.key === `deploy/${service}/release`);
    const allowed = rollout || !state.info.scope; // the agent logs each refusal
    const hosts = allowed ? readHosts(rollout?.revision ?? '', Math.max(4000, 100 * instances)) : {};
    const counted = readRequests(null, 4000), uncounted = counted.error ?? counted.value?.uncounted;
    const runs = new Map(hosts.value?.services[0]?.hosts.map(h => [h.name, h.observed]));
    const requests = new Map(counted.value?.instances?.map(r => [JSON.stringify([r.node, r.id]), r]));
    return {
      of: (member, id) => ({runs: runs.get(member), requests: requests.get(JSON.stringify([member, id]))}),
      notes: [hosts.error && `It is not known what runs: ${hosts.error}`,
        uncounted && `${requests.size ? 'Some requests' : 'Requests'} are not counted: ${uncounted}`].filter(Boolean),
    };
  };
}

/**
 * Reports whether a host does not run its release, as api.DifferenceCode.Fails does.
 * @type {(runs?: Observation) => boolean}
 */
const differs = runs => runs?.differences?.some(d => !['tolerated', 'starting', 'not-known'].includes(d.code)) ?? false;

/**
 * Only colours the present share. The load balancers decide what is a problem.
 * @type {(r?: Requests) => string}
 */
const shareLevel = r => !r || r.failed_share <= 0.05 ? '' : r.failed_share > 0.5 ? 'fault' : 'warn';

/** @type {(seen: Seen) => boolean} */
export const troubled = ({runs, requests}) => differs(runs) || shareLevel(requests) !== '';

/** @type {(n: number) => string} */
const amount = n => n >= 10 || n === 0 ? number(Math.round(n)) : n < 0.1 ? '<0.1' : n.toFixed(1);

/** @type {(r?: Requests) => HTMLElement} */
export function requestsCell(r) {
  const failed = r && `${amount(100 * r.failed_share)}% failed`;
  return el('div.cell', {'data-label': 'Requests'}, !r ? el('span.hint', null, 'not counted') : [
    el('span.rate', null, `${amount(r.per_second)}/s`),
    r.per_second > 0 && (shareLevel(r) ? statusLabel(shareLevel(r), failed) : el('span.hint', null, failed))]);
}

/** @type {(runs?: Observation) => HTMLElement} */
export const runsCell = runs => el('div.cell', {'data-label': 'Runs'},
  runs?.release ? el('span.release', {title: runs.release}, runs.release.replace(/(sha256:\w{12})\w+/, '$1'))
    : !differs(runs) && el('span.hint', null, 'not known'),
  differs(runs) && statusLabel('warn', 'differs'));
