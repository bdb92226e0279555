// The state of the cluster at a glance: what needs attention, and what has changed.

import {ago, clock, clockTime, countList, el, fill, link, List, statusLabel, svg} from './dom.js';
import {
  commonTag, compare, countBy, group, number, plural, services, siteVerdict, states, statusOf, storeConflict, storeProblems, tone,
  troubledGateways, unhealthyStates, versionOf,
} from './model.js';
import {deployCard, rolloutChanges, rolloutVerdict, transition, troubledRollouts} from './deploys.js';
import {nodes, recentChanges, refreshStores, state} from './state.js';
import {networkTest} from './networktest.js';

const minutes = 60;
const mostOfStatus = 4; // rows, so that a failed zone does not hide other problems
const mostDeploys = 4;

export function overview() {
  const head = el('section.hero'), tiles = el('div.tiles'), chart = el('div.chart');
  const problems = new List({key: p => p.key, row: problem, empty: 'All members and services are healthy.'});
  const latest = new List({key: g => g.key, row: g => g.rollout ? rolloutChange(g) : change(g), empty: 'Nothing has changed in the last hour.', size: 15});
  const deploys = deployCard(mostDeploys);
  const node = el('div', null, head, tiles, deploys.node, el('div.columns', null,
    el('section.card', null, el('h2', null, 'Needs attention'), problems.node, networkTest('')),
    el('section.card', null, el('h2', null, 'Last hour'), chart, latest.node)));
  return {title: 'Overview', node, update() {
    const members = [...state.members.values()], found = [...services(nodes()).values()];
    const status = countBy(members, statusOf);
    const instances = countBy(found.flatMap(s => s.instances), i => i.status);
    refreshStores();
    const stores = state.stores.filter(s => state.members.get(s.name)?.status === 'alive');
    const failing = stores.filter(s => s.failing).length, troubled = stores.filter(s => storeProblems(s).length).length;
    const apart = stores.some(storeConflict);
    const list = attention(members, found, stores, troubledRollouts(), state.links);
    const down = found.filter(s => s.available === 0).map(s => s.name);
    const common = commonTag(members.filter(m => m.status === 'failed'), members);
    const sites = siteVerdict(state.links), rollouts = rolloutVerdict();
    fill(head, {status, down, instances, common, failing, troubled, apart, sites, rollouts, doubt: state.doubt, services: found.length}, headline);
    const versions = Object.entries(countBy(members.filter(m => m.status === 'alive' && versionOf(m)), versionOf))
      .sort(([a], [b]) => compare(b, a));
    fill(tiles, {status, instances, versions, services: found.length, node: state.node, doubt: state.doubt, waits: state.waits}, summary);
    problems.update(list);
    deploys.update(state.rollouts?.deployed ?? []);
    const changes = recentChanges(), steps = rolloutChanges();
    fill(chart, buckets(changes.concat(steps)), histogram);
    latest.update(group(changes).concat(steps).sort((a, b) => b.time - a.time));
  }};
}

function headline({status, down, instances, common, failing, troubled, apart, sites, rollouts, doubt, services}) {
  const {failed = 0, flapping = 0, alive = 0} = status;
  const parts = [];
  if (down.length) parts.push(down.length === 1 ? `service ${down[0]} is down` : `${down.length} services are down`);
  if (failed) parts.push(plural(failed, 'member has', 'members have') + ' failed');
  if (failing) parts.push(plural(failing, 'member has', 'members have') + ' failing entry handlers');
  if (apart) parts.push('the cluster has two stores of entries');
  parts.push(...sites.faults);
  const unhealthy = unhealthyStates.reduce((sum, name) => sum + (instances[name] ?? 0), 0);
  const tone = parts.length ? 'bad' : unhealthy + flapping + troubled + sites.warnings.length + rollouts.length ? 'warn' : 'ok';
  parts.push(...sites.warnings, ...rollouts);
  if (unhealthy) parts.push(plural(unhealthy, 'service instance is', 'service instances are') + ' unhealthy');
  if (flapping) parts.push(plural(flapping, 'member is', 'members are') + ' flapping');
  if (troubled) parts.push(plural(troubled, 'member has', 'members have') + ' problems with entries');
  const fine = alive === 1 ? 'This agent is the only member' : `All ${number(alive)} members are alive`;
  const title = parts.join(', ').replace(/^./, first => first.toUpperCase()) || fine + (services ? ', all services are healthy' : '');
  return el('div.headline.' + (doubt ? 'warn' : tone), null,
    el('h1', null, doubt ? 'This list may be wrong' : title),
    doubt && el('p', null, `Reason: ${doubt}. Members that appear as failed may be alive. `,
      'Compare with the page of another agent.'),
    common && el('p', null, 'All failed members have the tag ',
      el('a', {href: link('members') + '?' + new URLSearchParams({q: common.tag})}, common.tag), ` (${failed} of ${common.count}).`));
}

/** Shows numbers by status as a bar and as text. */
function meter(counts, order) {
  const present = order.filter(status => counts[status]);
  const bar = el('div.meter', {'aria-hidden': 'true'}, present.map(status => {
    const segment = el('span.' + tone(status));
    segment.style.flexGrow = counts[status];
    return segment;
  }));
  return [bar, countList(counts, order)];
}

/** @type {(version: string) => string} */
const agentVersion = version => ({Serf: 'with Serf', 'earlier release': 'with an earlier release of gossip'})[version] ?? `with gossip ${version}`;

function summary({status, instances, versions, services, node, doubt, waits}) {
  const total = counts => Object.values(counts).reduce((a, b) => a + b, 0);
  return [
    el('a.tile.card', {href: link('members'), title: versions.map(([name, n]) => `${name}: ${n}`).join(', ')},
      el('h2', null, 'Members'),
      el('strong', null, number(total(status) - (status.left ?? 0) - (status.leaving ?? 0)), // as in the headline
        el('small', null, versions.length === 1 ? ` ${agentVersion(versions[0][0])}` : versions.length > 1 && ` with ${versions.length} agent versions`)),
      meter(status, ['failed', 'flapping', 'leaving', 'alive', 'left'])),
    el('a.tile.card', {href: link('services')}, el('h2', null, 'Services'),
      el('strong', null, number(services),
        el('small', null, ` with ${plural(total(instances), 'instance')}`)),
      services ? meter(instances, states)
        : el('p.counts', null, 'No member offers a service.')),
    el('a.tile.card', {href: link('members', node)}, el('h2', null, 'As seen by'), el('strong', null, node),
      el('p.counts', null, doubt ? statusLabel('warn', 'Its list may be wrong') : statusLabel('ok', 'Its list is reliable')),
      waits.map(({name, reason}) => el('p.counts', {title: reason}, statusLabel('warn', `Not ready: waits for ${name}`)))),
  ];
}

/** Returns what an engineer should look at, the most important first. */
function attention(members, found, stores, rollouts, links) {
  const list = [];
  const ranks = {failed: 1, critical: 2, flapping: 3, warning: 4, maintenance: 5};
  const add = (status, problem) => list.push({rank: ranks[status], status, ...problem});
  for (const {name, instances, available} of found) {
    if (!available) {
      const text = `Service without a healthy instance (${instances.length} defined)`;
      add('critical', {rank: 0, key: 's/' + name, name, href: link('services', name), text});
    }
    for (const {member: m, instance: i, status} of instances) {
      if (!['critical', 'warning', 'maintenance'].includes(status) && !(status === 'flapping' && i.flapping)) continue;
      const key = `i/${m.name}/${i.id}`, href = m.external ? link('services', name) : link('members', m.name);
      add(status, {key, name: `${name} on ${m.name}`, href, text: i.output || i.reason, since: i.since});
    }
  }
  for (const m of members) {
    const status = statusOf(m);
    if (status !== 'failed' && status !== 'flapping') continue;
    add(status, {key: 'm/' + m.name, name: m.name, href: link('members', m.name), text: m.note, since: m.since});
  }
  for (const s of stores) {
    if (s.failing) {
      const text = `The handler of ${s.failing_key} fails` + (s.failing > 1 ? `, and ${number(s.failing - 1)} more` : '');
      const href = link('entries', s.failing_key);
      add('failed', {rank: 2.5, key: 'h/' + s.name, name: `Handler on ${s.name}`, href, all: href, text});
    }
    const text = storeProblems(s).join('. '), href = link('members', s.name);
    const conflict = storeConflict(s);
    if (conflict) add('failed', {rank: 0.7, key: 'c/' + s.name, name: `Store of ${s.name}`, href, all: link('members'), text: conflict, whole: true});
    if (text) add('warning', {rank: 3.5, key: 'e/' + s.name, name: `Entries of ${s.name}`, href, all: link('members'), text});
  }
  for (const r of rollouts) {
    const href = link('rollouts', r.id), all = link('rollouts');
    add(r.state, {rank: 2.7, key: 'r/' + r.id, name: `Rollout of ${r.key}`, href, all, since: r.ended,
      text: [transition(r), r.reason].filter(Boolean).join(': ')});
  }
  const addLink = (status, problem) => add(status, {href: link('sites'), all: link('sites'), ...problem});
  for (const s of links.sites.filter(s => s.state !== 'up')) {
    const rank = s.state === 'down' ? 0.5 : 1.5;
    addLink(s.state, {rank, key: 'd/' + s.name, name: `Site ${s.name}`, text: s.problem, since: s.confirmed});
  }
  for (const f of links.active) {
    const text = `Its clients get the instances in ${f.site}`;
    addLink('failover', {rank: 1.7, key: 'f/' + f.service, name: `Failover of ${f.service}`, text});
  }
  for (const c of links.checks.filter(c => c.level !== 'ok')) {
    const rank = c.level === 'fault' ? 1.6 : 3.8;
    addLink(c.level, {rank, key: 'c/' + c.rule, name: `Failover rule for ${c.rule}`, text: c.problems.join('. ')});
  }
  for (const g of troubledGateways(links.sites)) {
    const name = `Gateway ${g.node} to ${g.site}`;
    addLink('warning', {rank: 3.7, key: `g/${g.site}/${g.node}`, name, text: g.problems.join('. ')});
  }
  list.sort((a, b) => a.rank - b.rank || compare(a.name, b.name));
  return [...Map.groupBy(list, p => p.rank).values()].flatMap(shorten);
}

/** Replaces the end of a long list of equal problems by a link to all of them. */
function shorten(problems) {
  const [{rank, status, all}] = problems, rest = problems.length - mostOfStatus;
  if (rest < 2) return problems;
  const href = all ?? (rank === 0 ? link('services') : `${link('members')}?q=${status}`);
  return [...problems.slice(0, mostOfStatus), {key: `more/${rank}`, status, href, name: `and ${rest} more: show all`}];
}

const problem = p => el('li', null, el('a.row.problem', {href: p.href},
  statusLabel(p.status), el('span.name', null, p.name), ago(p.since), el(p.whole ? 'span.detail.whole' : 'span.detail.clamp', null, p.text)));

const verbs = { // of one member, and of several
  join: ['joined'], leave: ['left'], failed: ['failed'], update: ['changed'], reap: ['was removed', 'were removed'],
  flapping: ['is flapping', 'are flapping'],
};
const serviceVerbs = {warning: 'has a warning', maintenance: 'is in maintenance'};

function change(g) {
  const others = g.count - g.names.length;
  const who = g.names.flatMap((name, i) => [i > 0 && ', ', el('a', {href: link('members', name)}, name)]);
  const [one, several = one] = verbs[g.kind] ?? [g.kind];
  return el('li.change', null, clockTime(g.time), el('div', null,
    el('span.mark.' + tone(g.kind)),
    g.service && [el('a', {href: link('services', g.service)}, g.service), ` ${serviceVerbs[g.kind] ?? `is ${g.kind}`} on `],
    who, others > 0 && ` and ${others} more`, !g.service && ` ${g.names.length > 1 ? several : one}`,
    g.count === 1 && g.text && el('span.detail', null, g.text)));
}

/** @type {(c: ReturnType<typeof rolloutChanges>[number]) => HTMLElement} */
const rolloutChange = c => el('li.change', null, clockTime(c.time), el('div', null, el('span.mark.' + tone(c.kind)),
  el('a', {href: link('rollouts', c.rollout)}, c.subject), ` ${c.verb}`, c.text && el('span.detail', null, c.text)));

/** Counts the changes of each minute by tone. */
function buckets(changes) {
  const end = Math.floor((Date.now() + clock.skew) / 60_000);
  const found = Array.from({length: minutes}, () => ({bad: 0, warn: 0, off: 0, ok: 0}));
  for (const c of changes) {
    const bucket = found[minutes - 1 - end + Math.floor(c.time / 60_000)];
    if (bucket) bucket[tone(c.kind)]++;
  }
  return {end, found};
}

function histogram({end, found}) {
  const height = n => n && 8 + 6 * Math.log2(n); // one failure stays visible beside a thousand joins
  const scale = 56 / Math.max(40, ...found.map(b => height(b.bad) + height(b.warn) + height(b.off) + height(b.ok)));
  const bars = found.map((bucket, i) => {
    let y = 60;
    const parts = Object.entries(bucket).filter(([, n]) => n).map(([kind, n]) => {
      const h = height(n) * scale;
      y -= h;
      return svg('rect.' + kind, {x: i * 10 + 1, y, width: 8, height: h, rx: 1});
    });
    const time = new Date((end - minutes + 1 + i) * 60_000);
    const label = [time.toTimeString().slice(0, 5),
      plural(bucket.bad, 'failure'), plural(bucket.warn + bucket.off + bucket.ok, 'other change')].join(', ');
    return parts.length > 0 && svg('g', null, svg('title', null, label), parts);
  });
  const failures = found.reduce((n, b) => n + b.bad, 0);
  return [
    svg('svg', {
      viewBox: '0 0 600 62', preserveAspectRatio: 'none', role: 'img',
      'aria-label': `Changes by minute: ${plural(failures, 'failure')}`,
    }, svg('line', {x1: 0, x2: 600, y1: 61, y2: 61}), bars),
    el('div.axis', {'aria-hidden': 'true'}, ['1 hour ago', '30 min', 'now'].map(text => el('span', null, text))),
  ];
}
