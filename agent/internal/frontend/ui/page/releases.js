// The release that each instance of a service has, as its member reports it.

import {el, statusLabel} from './dom.js';
import {releaseName, rolloutById} from './deploys.js';
import {poller, state} from './state.js';

/**
 * @typedef {object} MemberRelease
 * @property {string} name of the member
 * @property {'stable' | 'candidate' | 'other' | 'none' | 'unknown'} role
 * @property {import('./deploys.js').Release} [release]
 * @property {'running' | 'failed'} [handlers]
 * @property {string[]} [instances] the IDs of those that the rollouts of the key select
 * @typedef {Omit<MemberRelease, 'name' | 'instances'> & {key: string}} Held key is '' if the service has only one
 */

/**
 * Returns a function that takes the keys of a service, and returns the last known releases of its
 * instances. It asks all members, so it does that less often in a large cluster.
 * @returns {(deployed: import('./deploys.js').Deployed[]) => {of: (member: string, id: string) => Held[], error?: string}}
 */
export function releaseReader() {
  /** @type {Map<string, ReturnType<typeof poller>>} */
  const readers = new Map();
  return deployed => {
    const answers = deployed.map(({key, version, later_rollout: later}) => {
      const read = readers.get(key) ?? poller('gossip/releases?' + new URLSearchParams({key}));
      readers.set(key, read);
      const {value, error} = read([version, rolloutById(later)?.revision], Math.max(4000, 100 * state.members.size));
      /** @type {MemberRelease[]} */
      const members = value?.members ?? [];
      return {key: deployed.length > 1 ? key : '', error, members: new Map(members.map(m => [m.name, m]))};
    });
    return {error: answers.find(a => a.error)?.error, of: (member, id) => answers.flatMap(({key, members}) => {
      const m = members.get(member);
      return m?.instances?.includes(id) ? [{key, role: m.role, release: m.release, handlers: m.handlers}] : [];
    })};
  };
}

/** What stands for a value that has no name. */
const unnamed = {stable: 'stable value', candidate: 'new value', other: 'another value', none: 'no value', unknown: 'release unknown'};

/** @type {(held: Held) => HTMLElement} */
export const releaseLabel = ({key, role, release, handlers}) => el('div.held', null,
  key && el('span.hint', null, key),
  el('span.release', {title: release && releaseName(release)}, release?.name ?? unnamed[role]),
  role === 'candidate' && el('span.pill.busy', null, 'candidate'),
  role === 'other' && el('span.pill.warn', null, 'differs'),
  handlers && statusLabel(handlers, handlers === 'failed' ? 'update failed' : 'updating'));
