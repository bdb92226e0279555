// The problems of 'gossip status', which the overview and the views of services share.

import {allRollouts} from './deploys.js';
import {countBy, statusOf} from './model.js';
import {nodes, poller, state} from './state.js';

/**
 * A fault or a warning. The agent decides what is one.
 * @typedef {{
 *   check: string, code: string, level: 'warn' | 'fault', title: string, text: string, remedy?: string,
 *   subject?: string, local?: boolean,
 * }} Problem
 * @typedef {{value?: {level: string, attention: Problem[]}, error?: string}} Attention
 */

/**
 * Returns a function that returns the last known problems. The agent asks all members and reads
 * all instances for its answer, so a large cluster gets fewer.
 * @returns {() => Attention}
 */
export function attentionReader() {
  const read = poller('gossip/attention');
  return () => {
    const instances = nodes().flatMap(m => m.services);
    return read([
      countBy(state.members.values(), statusOf), countBy(instances, i => i.state),
      state.doubt, state.waits, state.links, allRollouts().map(r => r.state),
    ], Math.max(4000, 200 * state.members.size, 50 * instances.length));
  };
}

/** @type {(p: {code?: string}) => boolean} */
export const aboutRequests = p => ['requests-fail', 'many-requests-fail', 'instance-requests-fail'].includes(p.code);

/**
 * Returns the problems of services that their checks do not show, the worst first.
 * @type {(attention: Attention) => Problem[]}
 */
export const serviceProblems = ({value}) => value?.attention.filter(p => p.check === 'deploys' || aboutRequests(p)) ?? [];
