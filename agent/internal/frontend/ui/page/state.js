// What the page knows of the cluster. One stream from the agent keeps it current.

import {clock} from './dom.js';
import {statusOf} from './model.js';

const base = '../v1/';
// The token is for this tab and this path only: one proxy can serve several agents.
const storage = 'gossip-token:' + new URL(base, location.href).pathname;
const silence = 40_000; // the agent sends something every 15 seconds
const hour = 3600_000;
const maxHidden = 60_000; // browsers allow only six connections to an agent, so hidden tabs give theirs up
const maxEvents = 500, maxChanges = 5000;

export const state = {
  link: 'connecting', // or live, lost, paused, denied
  problem: '',        // why the link is lost or denied
  contact: 0,         // when the agent last sent something
  level: 'read', info: {}, node: '', doubt: '', waits: [],
  members: new Map(),
  external: new Map(), // the hosts of external services, in the form of members
  changes: [],        // of members and services in the last hour, oldest first
  events: [],         // user events, newest first
  entries: null,      // of the key-value store by key, once loadEntries was called
  entriesProblem: '', // why they cannot be read
  coordinates: new Map(),
  /** @type {import('./deploys.js').Deploys | null} */
  rollouts: null,     // newest first, without their members
  /** @type {import('./model.js').Links} */
  links: {datacenter: '', sites: [], rules: [], active: [], checks: []}, // to other sites
};

const listeners = [];
let timer, notified = -Infinity;

/** Calls a function after changes, at most five times a second. */
export const subscribe = listener => listeners.push(listener);

export function notify() {
  timer ??= setTimeout(() => {
    timer = undefined;
    notified = performance.now();
    for (const listener of listeners) listener();
  }, Math.max(0, notified + 200 - performance.now()));
}

class Denied extends Error {}

/** Sends a request to the agent. Errors have a text for the user. */
export async function send(path, options = {}) {
  const headers = new Headers(options.headers);
  const token = sessionStorage.getItem(storage);
  if (token) headers.set('X-Gossip-Page-Token', token);
  let response;
  try {
    response = await fetch(base + path, {...options, headers, cache: 'no-store'});
  } catch {
    throw new Error('The agent does not answer.');
  }
  if (response.ok) return response;
  const proxy = response.headers.get('Content-Type')?.startsWith('text/html'); // the agent's errors are plain text
  const text = !proxy && (await response.text()).trim() || `The ${proxy ? 'proxy' : 'agent'} answered with status ${response.status}.`;
  throw response.status === 403 ? new Denied(text) : new Error(text);
}

export const get = async path => (await send(path)).json();

/**
 * Returns a function that returns the last answer for a path. It asks again when its stamp changes,
 * or when the answer is older than maxAge milliseconds. After an answer, it pauses for a tenth of that.
 * A hidden tab asks nothing.
 * @param {string} path
 * @returns {(stamp: unknown, maxAge: number) => {value?: any, error?: string}}
 */
export function poller(path) {
  let answer = {}, busy = false, read = 0, seen = '';
  return (data, maxAge) => {
    const stamp = JSON.stringify(data);
    if (!busy && !document.hidden && state.link === 'live' && (stamp !== seen || Date.now() - read > maxAge)) {
      busy = true;
      get(path).then(value => ({value}), error => ({error: error.message})).then(result => {
        [answer, read, seen] = [result, Date.now(), stamp];
        notify();
        setTimeout(() => {
          busy = false;
          notify();
        }, maxAge / 10);
      });
    }
    return answer;
  };
}

export const signedIn = () => sessionStorage.getItem(storage) !== null;

/** Uses another token, or none. The page starts again, so that nothing of the old session stays. */
export function signIn(token) {
  if (token) sessionStorage.setItem(storage, token);
  else sessionStorage.removeItem(storage);
  location.reload();
}

export const may = level => level === 'read' || state.level === 'operate' || state.level === level;

/**
 * Reports whether the session may read neither events nor the values of entries.
 * @type {() => boolean}
 */
export const onlyDiscovers = () => state.info.gossip?.client_level === 'discover';

async function findLevel() {
  for (const level of ['operate', 'write']) {
    try {
      await send('gossip/level/' + level, {method: 'POST'}); // behind a proxy, POST can need a token while GET does not
      return level;
    } catch (error) {
      if (!(error instanceof Denied)) throw error;
    }
  }
  return 'read';
}

/** Reads server-sent events. EventSource cannot send a token. */
export async function* messages(response, alive = () => {}) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let text = ''; ;) {
    const {done, value} = await reader.read();
    if (done) return;
    alive();
    let from = Math.max(0, text.length - 1);
    text += value;
    for (let end; (end = text.indexOf('\n\n', from)) >= 0; from = 0) {
      const message = text.slice(0, end);
      text = text.slice(end + 2);
      const kind = /^event: (.*)$/m.exec(message)?.[1];
      if (kind) yield {kind, data: JSON.parse(message.slice(message.indexOf('\ndata: ') + 7))};
    }
  }
}

/**
 * Applies the external nodes of a view or a change.
 * @param {{external?: {name: string}[], removed_external?: string[]}} data
 */
function receiveExternal(data) {
  for (const node of data.external ?? []) state.external.set(node.name, {...node, external: true});
  for (const name of data.removed_external ?? []) state.external.delete(name);
}

/** Returns the members and the hosts of external services. */
export const nodes = () => [...state.members.values(), ...state.external.values()];

const receive = {
  view(data) {
    const members = new Map(data.members.map(m => [m.name, m]));
    Object.assign(state, {node: data.node, doubt: data.doubt ?? '', waits: data.waits ?? [], members, external: new Map()});
    receiveExternal(data);
    const since = data.members.flatMap(m => m.services.filter(s => s.since).map(s => serviceChange(m, s)));
    state.changes = state.changes.concat(since).sort((a, b) => a.time - b.time);
  },
  change(data) {
    state.doubt = data.doubt ?? '';
    state.waits = data.waits ?? [];
    receiveExternal(data);
    for (const m of data.members) {
      record(state.members.get(m.name), m);
      state.members.set(m.name, m);
    }
    for (const name of data.removed ?? []) {
      state.members.delete(name);
      state.changes.push({time: now(), kind: 'reap', name, text: ''});
    }
  },
  entries(data) {
    if (data.more) state.entries = null;
    missed = true;
    for (const entry of state.entries ? data.entries : []) {
      if (entry.deleted) state.entries.delete(entry.key);
      else state.entries.set(entry.key, entry);
    }
  },
  rollouts(data) { state.rollouts = data; },
  /** @param {import('./model.js').Links} data */
  sites(data) {
    const confirmed = s => s.state !== 'up' && s.age_seconds !== undefined ? now() - 1000 * s.age_seconds : undefined;
    state.links = {...data, sites: data.sites.map(s => ({...s, confirmed: confirmed(s)})), active: data.active ?? [], checks: data.checks ?? []};
  },
  past(data) { state.events = data.toReversed(); },
  event(data) { state.events = [data, ...state.events.slice(0, maxEvents - 1)]; },
  lost(data) { state.events = [{lost: data.events, time: new Date().toISOString()}, ...state.events]; },
};

const now = () => Date.now() + clock.skew;
const serviceChange = (m, s) =>
  ({time: Date.parse(s.since) || now(), kind: s.status, name: m.name, service: s.name, text: s.output ?? ''});

/** Adds the difference between two versions of a member to the changes. */
function record(old, m) {
  const status = statusOf(m);
  if (!old || statusOf(old) !== status) {
    const kind = {alive: 'join', left: 'leave'}[status] ?? status;
    if (kind !== 'leaving') state.changes.push({time: now(), kind, name: m.name, text: m.note ?? ''});
  }
  for (const s of m.services) {
    const was = old?.services.find(o => o.id === s.id);
    if (was && was.status !== s.status) state.changes.push(serviceChange(m, s));
  }
}

/** Returns the changes of the last hour. */
export function recentChanges() {
  const start = now() - hour;
  if (state.changes[0]?.time < start) state.changes = state.changes.filter(c => c.time >= start);
  if (state.changes.length > maxChanges) state.changes = state.changes.slice(-maxChanges / 2);
  return state.changes;
}

let abort = new AbortController();

async function connect() {
  abort = new AbortController();
  let timeout = setTimeout(() => abort.abort(), silence); // a proxy may hold the whole answer back
  const alive = () => {
    state.contact = now();
    clearTimeout(timeout);
    timeout = setTimeout(() => abort.abort(), silence);
  };
  try {
    const [response, recent, info, level] = await Promise.all([
      send('gossip/events?rollouts&sites&versions&past', {signal: abort.signal}), get('gossip/recent'), get('gossip/info'),
      findLevel()]);
    const ahead = Date.parse(response.headers.get('Date')) - Date.now();
    clock.skew = Math.abs(ahead) > 5000 ? ahead : 0; // the header has whole seconds
    alive();
    const changes = recent.map(c => ({time: Date.parse(c.last), kind: c.kind, name: c.name, text: c.text ?? ''}));
    Object.assign(state, {changes, info, level, entries: null});
    for await (const {kind, data} of messages(response, alive)) {
      receive[kind]?.(data);
      if (kind === 'view' && state.link !== 'denied') state.link = 'live'; // else the user is signing in
      notify();
    }
  } finally {
    clearTimeout(timeout);
    abort.abort();
  }
}

let wake = () => {};
let hidden;
document.addEventListener('visibilitychange', () => {
  clearTimeout(hidden);
  if (!document.hidden) {
    if (state.link === 'paused') state.link = 'connecting';
    notify();
    return wake();
  }
  hidden = setTimeout(() => {
    state.link = 'paused';
    abort.abort();
  }, maxHidden);
});

/** Follows the cluster until the agent rejects the token. */
export async function follow() {
  for (let pause = 500; ; pause = Math.min(2 * pause, 5000)) {
    try {
      await connect();
    } catch (error) {
      if (error instanceof Denied) {
        state.link = 'denied';
        state.problem = error.message;
        return notify();
      }
    }
    if (state.link === 'live') pause = 500;
    if (state.link !== 'paused') state.link = 'lost';
    notify();
    const woken = new Promise(resolve => { wake = resolve; });
    if (state.link === 'paused') await woken;
    else await Promise.race([woken, new Promise(resolve => { setTimeout(resolve, pause); })]);
  }
}

let loading = 0;

/** Reads the network coordinates again after half a minute, or earlier if some are not known yet. */
export async function refreshCoordinates() {
  const pause = state.coordinates.size < state.members.size ? 5000 : 30_000;
  if (state.link !== 'live' || Date.now() - loading < pause) return;
  loading = Date.now();
  try {
    state.coordinates = new Map((await get('coordinate/nodes')).map(c => [c.Node, c.Coord]));
    notify();
  } catch {
    loading = 0; // try again with the next update
  }
}

let listing;
let missed; // entries have changed since listing began

/** Reads the keys of all entries once. The stream then keeps them current. */
export function loadEntries() {
  if (state.entries || state.link !== 'live') return;
  listing ??= (async () => {
    const found = new Map();
    missed = false;
    for (let after = '', more = true; more;) {
      const page = await get('gossip/entries?' + new URLSearchParams({after}));
      for (const entry of page.entries) found.set(entry.key, entry);
      more = page.more;
      after = page.entries.at(-1)?.key ?? '';
    }
    if (!missed) state.entries = found;
    state.entriesProblem = '';
  })().catch(async error => {
    if (error instanceof Denied) {
      state.entries = new Map(); // the scope of the token has no keys
      return;
    }
    state.entriesProblem = error.message;
    notify();
    await new Promise(resolve => setTimeout(resolve, 1000));
  }).finally(() => { // after other errors, the next update tries again
    listing = undefined;
    notify();
  });
}
