// The list of members, and the page of a member.

import {action, ago, clockTime, el, fill, link, List, statusLabel} from './dom.js';
import {
  byImportance, compare, countBy, distance, endpoint, matches, milliseconds, plural, stateSince, statusOf,
  tone, versionOf, words,
} from './model.js';
import {labelReader, notify, poller, refreshCoordinates, state} from './state.js';
import {networkTest} from './networktest.js';

const roundTrip = name => name === state.node ? undefined
  : distance(state.coordinates.get(state.node), state.coordinates.get(name));

/** Returns the titles of the columns of a table. */
export const tableHead = (kind, titles) =>
  el(`div.row.${kind}.head`, {'aria-hidden': 'true'}, titles.map(title => el('span', null, title)));

/** Returns a field that filters a list as the user types. The filter is part of the address. */
export function filterField(path, text, placeholder, changed) {
  const input = el('input', {
    type: 'search', value: text, placeholder, 'aria-label': 'Filter', 'aria-keyshortcuts': '/',
    autocomplete: 'off', spellcheck: 'false',
    oninput() {
      history.replaceState(null, '', link(path) + (input.value && '?' + new URLSearchParams({q: input.value})));
      changed();
    },
    onkeydown(event) {
      const first = event.key === 'ArrowDown' && document.querySelector('ul.list a');
      if (!first) return;
      event.preventDefault();
      first.focus();
    },
  });
  return input;
}

export function members(params) {
  const hint = 'Name, address, status, version, tag or service';
  const input = filterField('members', params.get('q') ?? '', hint, () => update(true));
  const chips = el('span.chips'), count = el('span.hint', {role: 'status'});
  const list = new List({
    key: m => m.name, data: m => ({...m, rtt: m.status === 'alive' && milliseconds(roundTrip(m.name))}), row,
    empty: 'No member matches the filter.', size: 28, // the layout of a row takes up to 1 ms
  });
  let sorted = [];
  const update = restart => {
    refreshCoordinates();
    // Sorting an array that is almost in order is fast.
    const left = new Map(state.members);
    const known = sorted.map(m => left.get(m.name)).filter(m => m && left.delete(m.name));
    sorted = known.concat([...left.values()]).sort(byImportance);
    const filter = words(input.value), found = filter.length ? sorted.filter(m => matches(m, filter)) : sorted;
    fill(chips, [countBy(sorted, statusOf), input.value], ([counts, text]) => Object.entries(counts).map(([status, n]) =>
      el('button.chip', {type: 'button', 'data-key': status, 'aria-pressed': String(text === status), onclick: () => {
        input.value = text === status ? '' : status;
        input.dispatchEvent(new Event('input'));
      }}, statusLabel(status, `${n} ${status}`))));
    const text = (filter.length ? `${found.length} of ` : '') + plural(sorted.length, 'member');
    if (count.textContent !== text) count.textContent = text;
    list.update(found, restart);
  };
  return {title: 'Members', update, node: el('section', null, el('h1', null, 'Members'),
    el('div.toolbar', null, input, chips, count),
    el('div.card.table', null,
      tableHead('member', ['Member', 'Status', 'Address', 'Version', 'Services', 'Tags', 'Round trip']), list.node))};
}

const tagTexts = tags => Object.entries(tags ?? {}).sort(([a], [b]) => compare(a, b))
  .map(([key, value]) => value ? `${key}=${value}` : key);

const row = m => el('li', null, el('a.row.member', {href: link('members', m.name)},
  el('span.name', null, m.name),
  el('span', null, statusLabel(statusOf(m)), statusOf(m) !== 'alive' && [' ', ago(m.since)]),
  el('span.mono.address', null, m.addr),
  el('span.mono.version', null, versionOf(m)),
  el('span.services', null, m.services.map(s => statusLabel(s.state, s.name))),
  el('span.tags', null, tagTexts(m.tags).join('  ')),
  el('span.number', null, m.rtt)));

/** Returns the page of a member. */
export function member(name) {
  const head = el('div'), facts = el('dl.card.facts'), offers = el('section.card');
  const log = new List({
    key: e => [e.time, e.by, e.kind, e.text].join(), row: entry, empty: 'This agent has observed nothing.',
  });
  const source = el('p.hint');
  const why = 'gossip/why?' + new URLSearchParams({node: name}), readOwn = poller(why), readAll = poller(why + '&all');
  let asked = 0; // how often the user has asked all agents

  /** Returns since when the member has its status. A suspicion does not change the member, so it polls. */
  const showHistory = m => {
    const stamp = [m?.status, m?.since, m?.flapping, m?.addr, m?.tags, asked];
    const all = asked ? readAll(stamp, Math.max(10_000, 200 * state.members.size)) : {};
    const {value: story, error} = all.value ? all : readOwn(stamp, 4000);
    const silent = story?.observers.filter(o => o.error).length, problem = all.error ?? error;
    log.node.hidden = !story;
    log.update(story?.entries.toReversed().map(e => ({...e, by: all.value && e.by})) ?? []);
    fill(source, [story && (all.value ? `As observed by ${plural(story.observers.length - silent, 'agent')}` +
      (silent ? `; ${silent} did not answer. ` : '. ') : `As observed by ${state.node}. `), problem], texts => texts);
    return story?.since;
  };
  const readChecks = poller('gossip/checks?' + new URLSearchParams({node: name}));
  const readLabel = labelReader(name);
  const askAll = action('Ask all agents', () => {
    asked++;
    notify();
  });
  const node = el('section', null, head, facts, offers, el('section.card', null,
    el('h2', null, 'History'), el('div.toolbar', null, source, askAll), log.node),
  el('section.card', null, el('h2', null, 'Network'), networkTest(name)));
  return {title: name, node, update() {
    refreshCoordinates();
    const m = state.members.get(name);
    const since = showHistory(m); // a removed member has a history, too
    fill(head, m ? [statusOf(m), m.since ?? since, m.note] : null, title);
    facts.hidden = offers.hidden = !m;
    if (m) {
      fill(facts, [m.addr, m.tags, m.serf, versionOf(m), m.protocol, milliseconds(roundTrip(name)), state.info.dns?.zone, readLabel()], details);
      // A check can change without changing its instance, so the page also asks every few seconds.
      /** @type {Checks} */
      const checks = m.status === 'alive' && !m.serf && m.services.length > 0 ? readChecks(m.services, checksAge(m)) : {};
      fill(offers, [m.services.map(s => ({...s, status: s.state, since: stateSince(m, s)})), checks], ([services, {value: byService = {}, error}]) => [
        el('h2', null, 'Services and checks'),
        services.length ? el('ul.list', null, services.map(s => instance(s, checksOf(byService, s.id))))
          : el('p.empty', null, 'This member offers no service.'),
        error && el('p.hint', null, `Single checks are not shown: ${error}`)]);
    }
  }};

  function title(data) {
    const [status, since, note] = data ?? ['unknown'];
    return [el('p.crumbs', null, el('a', {href: link('members')}, 'Members')),
      el('h1', null, name, ' ', el('span.pill.' + tone(status), null, status)),
      el('p.lead', null, data ? [since && ['Since ', clockTime(since), ', ', ago(since), note && ': '], note]
        : 'This agent knows no member with this name.')];
  }

  function details([addr, tags, serf, version, protocol, rtt, zone, dnsLabel]) {
    const texts = tagTexts(tags);
    return [['Address', el('span.mono', null, addr)],
      ['Round trip', rtt || (name === state.node ? 'this agent' : 'not measured yet')],
      ['Agent', `${serf ? 'Serf' : `gossip ${version}`.trim()}, protocol ${protocol}`],
      zone && dnsLabel !== undefined && ['DNS name', dnsLabel
        ? el('span.mono', null, `${dnsLabel}.node.${zone.replace(/\.$/, '')}`) : 'generated, because the name is too long'],
      ['Tags', texts.length ? texts.map(text => el('span.tag', null, text)) : 'none'],
    ].filter(Boolean).map(([label, value]) => el('div', null, el('dt', null, label), el('dd', null, value)));
  }
}

/**
 * @typedef {{id: string, name: string, type: string, target: string, node: boolean, status: string, since?: string, output: string}} Check
 * @typedef {{value?: Object<string, Check[]>, error?: string}} Checks by the ID of the service; '' has those of the node
 */

/**
 * Returns the milliseconds after which the page asks a member for its checks again. Each answer has all of them.
 * @type {(member: {services: object[]}) => number}
 */
export const checksAge = ({services}) => Math.max(3000, 200 * services.length);

/**
 * Returns the checks of an instance, and then those of its node.
 * @type {(byService: Object<string, Check[]>, id: string) => Check[]}
 */
export const checksOf = (byService, id) => [...Object.hasOwn(byService, id) ? byService[id] : [], ...byService[''] ?? []];

/** @type {(c: Check) => HTMLElement} */
export const check = c => el('li.check', null, statusLabel(c.status), ' ', c.name || c.id, ' ',
  el('span.hint', null, `${c.type} ${c.target}`, c.node && ', for all services'), ' ', ago(c.since),
  c.output && el('pre', null, c.output));

const instance = (s, checks) => el('li.instance', null, statusLabel(s.status), el('div', null,
  el('a', {href: link('services', s.name)}, s.name), s.id !== s.name && ` ${s.id}`,
  el('span.mono', null, ` ${endpoint(s.address, s.port)}`), s.drain && ' draining',
  (s.tags ?? []).map(text => [' ', el('span.tag', null, text)]), ' ', ago(s.since),
  s.output && (checks.length === 0 || s.status === 'maintenance') && el('pre', null, s.output),
  checks.length > 0 && el('ul', null, checks.map(check))));

/** The kinds of observations whose names are terms of the protocol. */
const observations = {
  join: 'joined', leave: 'left', update: 'changed', reap: 'removed from the list', 'join-intent': 'announced its join',
  'leave-intent': 'announced its leave', 'probe-failed': 'did not answer a probe', 'tcp-only': 'answered by TCP, but not by UDP',
  suspect: 'suspected of having failed', 'declared-failed': 'marked as failed', refuted: 'refuted a suspicion',
  conflict: 'another agent has this name', 'exchange-failed': 'an exchange of state failed', address: 'got a new address',
};

const entry = e => el('li.event.' + tone(e.kind), null, clockTime(e.time), el('div', null,
  el('strong', {title: e.kind}, observations[e.kind] ?? e.kind), e.count > 1 && [` ${e.count} times, last `, clockTime(e.last)],
  e.by && el('span.hint', null, ` seen by ${e.by}`), e.text && el('span.detail', null, e.text)));
