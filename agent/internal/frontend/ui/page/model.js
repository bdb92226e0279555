// What the views derive from the members. These functions have no state.

// The next two functions avoid Intl, whose first use blocks the page while it loads its tables.

/** Writes a count with commas: 1,000. */
export const number = n => String(n).replace(/\B(?=(\d{3})+$)/g, ',');

/** Orders names without regard to case, and web-9 before web-10. */
export function compare(first, second) {
  const a = first.toLowerCase(), b = second.toLowerCase();
  let i = 0;
  while (i < a.length && a[i] === b[i]) i++;
  if (i > 0 && digits(a, i - 1)) i--;
  const m = digits(a, i), n = digits(b, i);
  return (m && n && m - n) || (a > b) - (a < b);
}

/** Counts the consecutive digits at a position. */
function digits(text, start) {
  let end = start;
  while (end < text.length && text[end] >= '0' && text[end] <= '9') end++;
  return end - start;
}

/** The tone of each status: ok, warn, bad, busy or off. */
const tones = {
  alive: 'ok', leaving: 'off', left: 'off', failed: 'bad', flapping: 'warn',
  passing: 'ok', warning: 'warn', critical: 'bad', maintenance: 'off', gone: 'off',
  serving: 'ok', held: 'warn', draining: 'off', down: 'bad',
  ok: 'ok', 'no-handler': 'ok', superseded: 'off', waiting: 'busy', running: 'busy', queued: 'busy', pending: 'busy',
  skipped: 'bad',
  died: 'bad', lost: 'bad', missing: 'bad', silent: 'bad', dropped: 'bad', done: 'ok', same: 'ok', other: 'warn', warn: 'warn', fault: 'bad',
  join: 'ok', leave: 'off', update: 'off', reap: 'off',
  suspect: 'warn', 'probe-failed': 'warn', 'declared-failed': 'bad',
  paused: 'warn', 'rolling-back': 'warn', promoted: 'ok', deployed: 'ok', 'rolled-back': 'bad',
  'rollback failed': 'bad', 'partly failed': 'bad',
  up: 'ok', stale: 'warn', failover: 'warn',
};
export const tone = status => tones[status] ?? 'off';

export const statusOf = m => m.status === 'alive' && m.flapping ? 'flapping' : m.status;

/**
 * Returns the version of a member's agent, or '' if it is not known.
 * @param {{serf?: boolean, version?: string}} m
 * @returns {string}
 */
export const versionOf = m => m.serf ? 'Serf' : m.version ?? '';

/**
 * Joins an address and a port, with brackets around an IPv6 address. Port 0 is left out.
 * @type {(address: string | undefined, port: number | undefined) => string}
 */
export const endpoint = (address = '', port = 0) => {
  if (!port) return address;
  const bareIPv6 = address.includes(':') && !address.startsWith('[');
  return bareIPv6 ? `[${address}]:${port}` : `${address}:${port}`;
};

export const plural = (n, one, many = one + 's') => `${number(n)} ${n === 1 ? one : many}`;

/** @type {(n: number) => string} */
export const bytes = n => n < 1024 ? plural(n, 'byte') : `${(n / 1024).toFixed(1)} KiB`;

export function countBy(items, key) {
  const counts = Object.create(null); // keys come from members
  for (const item of items) counts[key(item)] = (counts[key(item)] ?? 0) + 1;
  return counts;
}

/** The states of instances, the most important first. The agent decides them. */
export const states = ['critical', 'down', 'flapping', 'held', 'warning', 'maintenance', 'draining', 'serving'];

/**
 * Returns since when an instance has its state, if that is known. Its own time is that of its checks.
 * @type {(member: {since?: string}, instance: {state: string, since?: string}) => string | undefined}
 */
export const stateSince = (member, {state, since}) => ['down', 'held'].includes(state) ? member.since
  : ['draining', 'flapping'].includes(state) ? undefined : since;

/** Returns the services of the members by name: their instances, and how many can get requests. */
export function services(members) {
  const found = new Map();
  for (const member of members) {
    if (member.status === 'left') continue;
    for (const instance of member.services) {
      let service = found.get(instance.name);
      if (!service) found.set(instance.name, service = {name: instance.name, instances: [], available: 0});
      if (instance.traffic !== 'none' && !instance.timed_out) service.available++;
      service.instances.push({member, instance, status: instance.state});
    }
  }
  return found;
}

/**
 * Returns the tag that some members have in common, such as a zone, with the number of members that
 * have it. It is undefined if that says little: for few members, or for a tag that most members have.
 */
export function commonTag(some, members) {
  const has = (m, [key, value]) => m.tags?.[key] === value;
  return Object.entries(some.length < 3 ? {} : some[0].tags ?? {}).filter(tag => some.every(m => has(m, tag)))
    .map(tag => ({tag: tag.join('='), count: members.filter(m => has(m, tag)).length}))
    .filter(({count}) => count <= members.length / 2).sort((a, b) => a.count - b.count)[0];
}

/**
 * A member that follows another site.
 * @typedef {object} Gateway
 * @property {string} node
 * @property {boolean} connected
 * @property {boolean} writing the copy
 * @property {string} [source] the address that it follows
 * @property {string[]} [problems]
 */

/**
 * Another site.
 * @typedef {object} Site
 * @property {string} name
 * @property {'up' | 'stale' | 'down'} state
 * @property {string} [problem] why it is not up
 * @property {number} [age_seconds] of the copy, when the agent sent it
 * @property {number} [confirmed] when the copy was last current, if the site is not up and has one
 * @property {number} instances
 * @property {number} round_trip_seconds 0 if unknown
 * @property {Gateway[] | null} gateways
 */

/**
 * @typedef {{service: string, sites?: string[], min_healthy: number, return_after_seconds: number}} FailoverRule
 * @typedef {{service: string, site: string, healthy: number, local_healthy: number}} Failover
 * @typedef {{rule: string, level: 'ok' | 'warn' | 'fault', problems?: string[], services: Failover[]}} FailoverCheck
 * @typedef {{datacenter: string, sites: Site[], rules: FailoverRule[], active: Failover[], checks: FailoverCheck[]}} Links
 */

/**
 * @param {Gateway} gateway
 * @returns {'ok' | 'warning' | 'down' | 'waiting'}
 */
export function gatewayStatus({connected, problems}) {
  if (problems?.length) return connected ? 'warning' : 'down';
  return connected ? 'ok' : 'waiting';
}

const texts = new WeakMap();

/** Reports whether all words occur in the name, address, status, version, tags or services of a member. */
export function matches(member, words) {
  let text = texts.get(member);
  if (text === undefined) {
    const tags = Object.entries(member.tags ?? {}).map(([key, value]) => `${key}=${value}`);
    const services = member.services.map(s => `${s.name} ${s.status} ${s.state}`);
    text = [member.name, member.addr, statusOf(member), versionOf(member), ...tags, ...services].join('\n').toLowerCase();
    texts.set(member, text);
  }
  return words.every(word => text.includes(word));
}

export const words = text => text.toLowerCase().split(/\s+/).filter(Boolean);

/** Sorts members: failed and flapping ones first, then by name. */
export function byImportance(a, b) {
  const rank = m => ({failed: 0, flapping: 1, leaving: 2, alive: 3})[statusOf(m)] ?? 4;
  return rank(a) - rank(b) || compare(a.name, b.name);
}

/** Returns the estimated round-trip time between two network coordinates, in milliseconds. */
export function distance(a, b) {
  if (!a || !b) return undefined;
  const direct = Math.hypot(...a.Vec.map((x, i) => x - b.Vec[i])) + a.Height + b.Height;
  const adjusted = direct + a.Adjustment + b.Adjustment;
  return 1000 * (adjusted > 0 ? adjusted : direct);
}

export function milliseconds(ms) {
  if (ms === undefined) return '';
  return `${ms < 10 ? ms.toFixed(ms < 1 ? 2 : 1) : Math.round(ms)} ms`;
}

/**
 * Writes a duration in minutes if it has whole ones, and otherwise in seconds.
 * @param {number} s
 * @returns {string}
 */
export const seconds = s => s % 60 ? `${s} s` : `${s / 60} min`;

const together = 20_000; // milliseconds in which changes of the same kind are one event for the reader

/**
 * Combines changes of the same kind at about the same time. The newest ones come first. A change joins
 * no group from before the previous change of its member or instance, so their order stays.
 */
export function group(changes) {
  const groups = [], open = new Map(), previous = new Map();
  for (const {kind, service, name, time, text} of changes) {
    const key = `${kind} ${service}`, last = open.get(key);
    const subject = `${service} ${name}`;
    if (last && time - last.time < together && !(previous.get(subject) > last.position)) {
      previous.set(subject, last.position);
      if (last.names.includes(name)) continue;
      last.count++;
      if (last.names.length < 3) last.names.push(name);
    } else {
      const repeat = last?.time === time ? last.repeat + 1 : 0; // keys must differ
      const next = {key: `${time} ${key} ${repeat}`, kind, service, text, names: [name], count: 1, time, repeat, position: groups.length};
      previous.set(subject, next.position);
      open.set(key, next);
      groups.push(next);
    }
  }
  return groups.reverse().map(g => ({...g, position: undefined})); // it changes when old changes expire
}
