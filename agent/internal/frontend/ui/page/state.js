// What the page knows of the cluster. One stream from the agent keeps it current.

import {clock} from './dom.js';
import {statusOf} from './model.js';

const base = '../v1/';
// The token is for this tab and this path only: one proxy can serve several agents.
const storage = 'gossip-token:' + new URL(base, location.href).pathname;
export const silence = 8000; // the agent sends something every 3 seconds
const patience = 30_000; // for the answer to a request
const hour = 3600_000;
const maxStreams = 4; // of all tabs: browsers allow only six connections to an agent, and requests need some
const maxEvents = 500, maxChanges = 5000;
const maxRecent = 1000; // changes of members that the agent returns

export const state = {
  link: 'connecting', // or live, lost, paused, denied
  problem: '',        // why the link is lost or denied
  contact: 0,         // when the agent last sent something
  level: 'read', info: {}, node: '', doubt: '', waits: [],
  members: new Map(),
  external: new Map(), // the hosts of external services, in the form of members
  changes: [],        // of members and services in the last hour, oldest first
  complete: {members: 0, instances: 0}, // since when no change is missing
  events: [],         // user events, newest first
  entries: null,      // of the key-value store by key, once loadEntries was called
  entriesRead: 0,     // when they were listed; the stream does not report protections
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

export class Denied extends Error {}

/** Sends a request to the agent. Errors have a text for the user. A signal replaces the timeout. */
export async function send(path, options = {}) {
  const headers = new Headers(options.headers);
  const token = sessionStorage.getItem(storage);
  if (token) headers.set('X-Gossip-Page-Token', token);
  let response;
  try {
    response = await fetch(base + path, {signal: AbortSignal.timeout(patience), ...options, headers, cache: 'no-store'});
  } catch {
    throw new Error('The agent does not answer.' + (options.method === 'POST' ? ' It may have got the request.' : ''));
  }
  if (response.ok) return response;
  const proxy = response.headers.get('Content-Type')?.startsWith('text/html'); // the agent's errors are plain text
  const text = !proxy && (await response.text()).trim() || `The ${proxy ? 'proxy' : 'agent'} answered with status ${response.status}.`;
  throw response.status === 403 ? new Denied(text) : new Error(text);
}

export const get = async (path, options) => (await send(path, options)).json();

let oldest;

/**
 * Notes that a view shows an answer from some time. The frame of the page names the oldest one.
 * @type {(time: number, what?: string) => void}
 */
export function noteRead(time, what = 'Some details') {
  if (time && !(oldest?.time < time)) oldest = {time, what};
}

/**
 * Returns the oldest answer that was noted since the last call, unless it is recent.
 * @type {() => {time: number, what: string} | null}
 */
export function takeOldestRead() {
  const found = oldest;
  oldest = undefined;
  return Date.now() - found?.time > 20_000 ? found : null;
}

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
    noteRead(read);
    return answer;
  };
}

/**
 * Returns a function that returns the DNS label of a service or member: '' if the name is too long,
 * and undefined until the agent has answered. A label never changes, so it is read only once.
 * @type {(name: string) => () => string | undefined}
 */
export function labelReader(name) {
  const read = poller('gossip/dns-label?' + new URLSearchParams({name}));
  let label;
  return () => label ??= read(null, 10000).value?.label;
}

export const signedIn = () => sessionStorage.getItem(storage) !== null;

/** Uses another token, or none. The page starts again, so that nothing of the old session stays. */
export function signIn(token) {
  if (token) sessionStorage.setItem(storage, token);
  else sessionStorage.removeItem(storage);
  location.reload();
}

const draftStorage = 'gossip-drafts:' + new URL(base, location.href).pathname;

/**
 * The values that the user has typed and not saved, by key, with the version that was edited. Like the
 * token, they last until the tab is closed.
 * @type {Map<string, {text: string, version: number}>}
 */
export const drafts = new Map(JSON.parse(sessionStorage.getItem(draftStorage) ?? '[]'));

/**
 * Replaces or deletes a draft.
 * @type {(key: string, draft?: {text: string, version: number}) => void}
 */
export function setDraft(key, draft) {
  if (draft) drafts.set(key, draft);
  else drafts.delete(key);
  sessionStorage.removeItem(draftStorage);
  try {
    sessionStorage.setItem(draftStorage, JSON.stringify([...drafts]));
    window.onbeforeunload = null;
  } catch { // the storage is full, so the browser must ask before a reload
    window.onbeforeunload = event => event.preventDefault();
  }
}

/** Ends the session. Drafts can have secrets, so they end with it. */
export function signOut() {
  const keys = [...drafts.keys()];
  if (keys.length && !confirm(`Sign out, and discard your unsaved changes of ${keys.join(', ')}?`)) return;
  for (const key of keys) setDraft(key);
  signIn('');
}

export const may = level => level === 'read' || state.level === 'operate' || state.level === level;

/**
 * Reports whether the session may read neither events nor the values of entries.
 * @type {() => boolean}
 */
export const onlyDiscovers = () => state.info.gossip?.client_level === 'discover';

async function findLevel(signal) {
  for (const level of ['operate', 'write']) {
    try {
      await send('gossip/level/' + level, {method: 'POST', signal}); // behind a proxy, POST can need a token while GET does not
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

/** Completes a node of a change, which may have only the instances that have changed. */
const whole = (old, m) => !m.partial ? m
  : {...m, partial: undefined, services: old.services.map(s => m.services.find(n => n.id === s.id && n.name === s.name) ?? s)};

/** An agent can get the name of its cluster when it becomes ready. If that fails, the stream ends, too. */
const refreshInfo = () => get('gossip/info').then(info => { state.info = info; }, () => {}).then(notify);

/**
 * Applies the external nodes of a view or a change.
 * @param {{external?: {name: string}[], removed_external?: string[]}} data
 */
function receiveExternal(data) {
  for (const node of data.external ?? []) state.external.set(node.name, {...whole(state.external.get(node.name), node), external: true});
  for (const name of data.removed_external ?? []) state.external.delete(name);
}

/** Returns the members and the hosts of external services. */
export const nodes = () => [...state.members.values(), ...state.external.values()];

const receive = {
  view(data) {
    const members = new Map(data.members.map(m => [m.name, m]));
    Object.assign(state, {node: data.node, doubt: data.doubt ?? '', waits: data.waits ?? [], members, external: new Map()});
    receiveExternal(data);
    const identity = c => JSON.stringify([c.name, c.id, c.time, c.kind]), known = new Set(state.changes.map(identity));
    const since = data.members.flatMap(m => m.services.filter(s => s.since).map(s => serviceChange(m, s)));
    state.changes = state.changes.concat(since.filter(c => !known.has(identity(c)))).sort((a, b) => a.time - b.time);
    state.complete.instances = now(); // agents keep only the last change of an instance
  },
  change(data) {
    if (JSON.stringify(data.waits ?? []) !== JSON.stringify(state.waits)) refreshInfo();
    state.doubt = data.doubt ?? '';
    state.waits = data.waits ?? [];
    receiveExternal(data);
    for (const m of data.members) {
      record(state.members.get(m.name), m);
      state.members.set(m.name, whole(state.members.get(m.name), m));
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
  ({time: Date.parse(s.since) || now(), kind: s.status, name: m.name, service: s.name, id: s.id, text: s.output ?? ''});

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
  if (state.changes.length > maxChanges) {
    state.changes = state.changes.slice(-maxChanges / 2);
    const first = state.changes[0].time, {members, instances} = state.complete;
    state.complete = {members: Math.max(members, first), instances: Math.max(instances, first)};
  }
  return state.changes;
}

/**
 * Announces a stream to the other tabs of this address, until it is aborted. It calls giveWay when
 * maxStreams newer streams are open.
 * @type {(stream: AbortController, giveWay: () => void) => void}
 */
export function announce(stream, giveWay) {
  const channel = new BroadcastChannel('gossip-streams'), opened = Date.now() + Math.random(), newer = new Set();
  channel.onmessage = ({data}) => {
    if (data.open && data.opened > opened) newer.add(data.opened);
    else newer.delete(data.opened);
    if (newer.size >= maxStreams) giveWay();
  };
  channel.postMessage({opened, open: true});
  window.addEventListener('pagehide', () => stream.abort(), {signal: stream.signal});
  stream.signal.addEventListener('abort', () => {
    channel.postMessage({opened, open: false});
    channel.close();
  });
}

let abort = new AbortController();

async function connect() {
  abort = new AbortController();
  const {signal} = abort;
  announce(abort, pause);
  let timeout = setTimeout(() => abort.abort(), silence); // a proxy may hold the whole answer back
  const alive = () => {
    state.contact = now();
    clearTimeout(timeout);
    timeout = setTimeout(() => abort.abort(), silence);
  };
  try {
    const [response, recent, info, level] = await Promise.all([
      send('gossip/events?rollouts&sites&versions&past&partial', {signal}), get('gossip/recent', {signal}),
      get('gossip/info', {signal}), findLevel(signal)]);
    const ahead = Date.parse(response.headers.get('Date')) - Date.now();
    clock.skew = Math.abs(ahead) > 5000 ? ahead : 0; // the header has whole seconds
    alive();
    const changes = recent.map(c => ({time: Date.parse(c.last), kind: c.kind, name: c.name, text: c.text ?? ''}));
    state.complete.members = recent.length < maxRecent ? 0 : changes[0].time;
    Object.assign(state, {changes: changes.concat(state.changes.filter(c => c.service)), info, level, entries: null});
    for await (const {kind, data} of messages(response, alive)) {
      signal.throwIfAborted();
      receive[kind]?.(data);
      if (kind === 'view') state.link = 'live';
      notify();
    }
  } finally {
    clearTimeout(timeout);
    abort.abort();
  }
}

let wake = () => {};

/** Gives the connection up for other tabs. */
function pause() {
  if (state.link === 'denied') return;
  state.link = 'paused';
  abort.abort();
  notify();
}

/** Connects again, unless the tab is hidden. */
export function resume() {
  if (document.hidden) return;
  if (state.link === 'paused') state.link = 'connecting';
  notify();
  wake();
}

document.addEventListener('visibilitychange', () => document.hidden ? pause() : resume());
window.addEventListener('focus', resume);

/** Follows the cluster until the agent rejects the token. */
export async function follow() {
  const woken = () => new Promise(resolve => { wake = resolve; });
  if (document.hidden) pause();
  for (let delay = 500; ; delay = Math.min(2 * delay, 5000)) {
    while (state.link === 'paused') await woken();
    try {
      await connect();
    } catch (error) {
      if (error instanceof Denied) {
        state.link = 'denied';
        state.problem = error.message;
        return notify();
      }
    }
    if (state.link === 'live' || state.link === 'paused') delay = 500;
    if (state.link === 'paused') continue;
    state.link = 'lost';
    notify();
    await Promise.race([woken(), new Promise(resolve => { setTimeout(resolve, delay); })]);
  }
}

let loading = 0, coordinatesRead = 0;

/** Reads the network coordinates again after half a minute, or earlier if some are not known yet. */
export async function refreshCoordinates() {
  const interval = state.coordinates.size < state.members.size ? 5000 : 30_000;
  if (Date.now() - coordinatesRead > 60_000) noteRead(coordinatesRead, 'Round trips');
  if (state.link !== 'live' || Date.now() - loading < interval) return;
  loading = Date.now();
  try {
    state.coordinates = new Map((await get('coordinate/nodes')).map(c => [c.Node, c.Coord]));
    coordinatesRead = Date.now();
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
    if (!missed) Object.assign(state, {entries: found, entriesRead: Date.now()});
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
