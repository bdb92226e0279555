// The frame of the page: navigation, session, and the view that the address selects.

import {clock, clockTime, el, fill, link, refreshCountdowns, refreshTimes} from './dom.js';
import {countBy, plural, services, statusOf} from './model.js';
import {follow, may, onlyDiscovers, resume, signedIn, signIn, signOut, state, subscribe, takeOldestRead} from './state.js';
import {overview} from './overview.js';
import {member, members} from './members.js';
import {service, servicesView} from './services.js';
import {sitesView} from './sites.js';
import {map} from './map.js';
import {events} from './events.js';
import {entries, entry} from './entries.js';
import {allRollouts, troubledRollouts} from './deploys.js';
import {rollout, rollouts} from './rollouts.js';

// Each view returns its title, its node, and a function that updates the node. A view with
// listed is in the navigation only while that returns true. level is what its buttons need.
const views = [
  {path: '', title: 'Overview', list: overview},
  {path: 'members', title: 'Members', list: members, item: member},
  {path: 'services', title: 'Services', list: servicesView, item: service},
  {path: 'sites', title: 'Sites', list: sitesView, listed: () => state.links.sites.length + state.links.checks.length > 0},
  {path: 'map', title: 'Map', list: map},
  {path: 'events', title: 'Events', list: events, level: 'operate'},
  {path: 'entries', title: 'Entries', list: entries, item: entry, level: 'write'},
  {path: 'rollouts', title: 'Deploys', list: rollouts, item: rollout, level: 'write'},
];

const part = id => document.getElementById(id);
const main = part('main');
let current;
let signingIn = false; // the user has asked for the form
let form;              // holds the form for the token while it is shown

/** Shows the view of an address such as #/members/NAME?q=text. */
function navigate() {
  const [path, query] = location.hash.replace(/^#?\/?/, '').split('?');
  const [name, ...rest] = path.split('/');
  const view = views.find(v => v.path === name) ?? views[0];
  let item = '';
  try { item = decodeURIComponent(rest.join('/')); } catch { /* not an address of this page */ }
  const first = !current;
  current = item && view.item ? view.item(item) : view.list(new URLSearchParams(query));
  current.tab = view;
  signingIn = false;
  place();
  if (!first) { // both cause a layout, which is fast while the view is empty
    window.scrollTo(0, 0);
    main.focus({preventScroll: true}); // screen readers continue here
  }
  update();
}

/** Shows the form for the token, or else the view. */
function place() {
  form = signingIn || state.link === 'denied' ? form ?? el('div') : undefined;
  const node = form ?? current.node;
  if (main.firstChild !== node) main.replaceChildren(node);
}

const badges = {members: 'failed', services: 'without a healthy instance', sites: 'not up', rollouts: 'running, paused or failed'};

function update() {
  const members = [...state.members.values()];
  const failed = countBy(members, statusOf).failed ?? 0;
  const down = [...services(members).values()].filter(s => s.available === 0).length;
  const lost = state.links.sites.filter(s => s.state !== 'up').length;
  const tabs = views.filter(v => v === current.tab || (v.listed?.() ?? true));
  const troubled = troubledRollouts(), rolling = allRollouts().filter(r => r.state === 'running').length + troubled.length;
  const rolloutTone = troubled.some(r => r.state !== 'paused') ? 'bad' : troubled.length ? 'warn' : 'busy';
  fill(part('nav'), {tab: current.tab.path, tabs: tabs.length, failed, down, lost, rolling, rolloutTone}, () => tabs.map(v => {
    const faults = {members: failed, services: down, sites: lost, rollouts: rolling}[v.path];
    return el('a', {href: link(v.path), 'aria-current': v === current.tab && 'page'}, v.title,
      faults > 0 && el('span.badge.' + (v.path === 'rollouts' ? rolloutTone : 'bad'), {title: badges[v.path]}, faults));
  }));
  const faults = [failed && `${failed} failed`, down && `${plural(down, 'service')} down`,
    lost && `${plural(lost, 'site')} not up`].filter(Boolean).join(', ');
  const cluster = state.info.gossip?.cluster ?? '';
  fill(part('cluster'), cluster, () => cluster);
  part('cluster').hidden = !cluster;
  const title = [state.link === 'live' && faults, cluster, current.title, state.node || 'gossip'].filter(Boolean).join(' · ');
  if (document.title !== title) document.title = title;
  document.body.dataset.link = state.link;
  fill(part('session'), [state.link, state.level, signedIn()], session);
  fill(part('banner'), [state.link, state.link !== 'live' && state.contact, state.info.scope], banner);
  place();
  takeOldestRead(); // forgets what an earlier view has noted
  if (form) fill(form, state.problem, login);
  else if (state.node) current.update();
  fill(part('age'), takeOldestRead(), read => read && [`${read.what} were read at `, clockTime(read.time + clock.skew)]);
}

const links = {live: 'Live', connecting: 'Connecting', lost: 'No connection', paused: 'Paused', denied: 'Signed out'};

function session() {
  const limited = state.link === 'live' && state.level !== 'operate';
  const button = (text, onclick) => el('button.plain', {type: 'button', onclick}, text);
  const askToken = () => {
    signingIn = true;
    update();
  };
  return [
    el('span.link.' + state.link, null, links[state.link]),
    limited && el('span.level', {title: 'What this session may do'}, state.level === 'read' ? 'Read-only' : 'Read and write'),
    limited && !signedIn() && button('Sign in', askToken),
    state.link !== 'denied' && signedIn() && button('Sign out', signOut),
  ];
}

/**
 * Says that lists lack the names outside the scope of the token.
 * @returns {HTMLElement | null}
 */
function scopeNote() {
  const limits = Object.entries(state.info.scope ?? {}).map(([kind, names]) => ` Allowed ${kind}: ${names}.`);
  if (state.link !== 'live' || limits.length === 0) return null;
  return el('p.scope', null, el('strong', null, 'This page shows only what your token may read.'), limits);
}

function banner() {
  if (state.link === 'paused') {
    return el('p.paused', null, el('strong', null, 'Other tabs need the connections to the agent. '),
      state.contact > 0 && ['This page shows the state at ', clockTime(state.contact), '. '],
      el('button.plain', {type: 'button', onclick: resume}, 'Continue here'));
  }
  if (state.link !== 'lost') return scopeNote();
  return el('p', null, el('strong', null, 'The agent does not answer. '), state.contact > 0
    ? ['This page shows the state at ', clockTime(state.contact), '. ']
    : 'Is it running? A proxy must pass answers on without buffering them. ', 'Trying again …');
}

/** Returns the level of a token for what the session may not do in the present view. */
function neededLevel() {
  if (state.link === 'denied') return 'read';
  return current.level?.() ?? current.tab.level ?? (onlyDiscovers() ? 'read' : may('write') ? 'operate' : 'write');
}

/** The form for a token. */
function login(problem) {
  const token = el('input', {
    type: 'password', id: 'token', autocomplete: 'off', required: true, pattern: '\\s*[!-~]+\\s*',
    title: 'A token has no spaces',
  });
  setTimeout(() => token.focus());
  return el('form.card.login', {onsubmit: event => { event.preventDefault(); signIn(token.value.trim()); }},
    el('h1', null, 'Sign in'),
    signedIn() && problem ? el('p.error', {role: 'alert'}, 'The agent rejects this token.')
      : el('p', null, problem ? 'This agent requires a token.' : 'Use a token that allows more. Behind a proxy without TLS, every change needs a token.'),
    !signedIn() && problem && el('p.hint', null, problem),
    el('label', {for: 'token'}, 'Token'), token,
    el('div.buttons', null, el('button.primary', null, 'Sign in'),
      (signedIn() || !problem) &&
        el('button', {type: 'button', onclick: () => signIn('')}, 'Continue without a token')),
    el('p.hint', null, 'Create a token on the host of the agent with ',
      el('code', null, `sudo gossip token new NAME -level ${neededLevel()}`), '. This page forgets it when you close the tab.'),
    el('p.hint', null, 'The level read shows values and events, write also changes entries and rollouts, and operate also sends events.'));
}

part('skip').addEventListener('click', event => {
  event.preventDefault();
  main.focus();
});
document.addEventListener('keydown', event => {
  const filter = main.querySelector('input[type=search]');
  if (event.key !== '/' || !filter || event.target.matches('input, textarea, select')) return;
  event.preventDefault();
  filter.focus();
});
window.addEventListener('hashchange', navigate);
subscribe(update);
setInterval(() => { refreshTimes(); update(); }, 5000);
setInterval(refreshCountdowns, 1000);
follow();
navigate();
