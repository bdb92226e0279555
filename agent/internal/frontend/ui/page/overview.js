// The state of the cluster at a glance: what needs attention, and what has changed.

import {clock, clockTime, countList, el, fill, link, List, statusLabel, svg} from './dom.js';
import {commonTag, compare, countBy, group, number, plural, services, states, statusOf, tone, versionOf} from './model.js';
import {attentionReader, serviceProblems} from './attention.js';
import {deployCard, rolloutChanges} from './deploys.js';
import {nodes, recentChanges, state} from './state.js';
import {networkTest} from './networktest.js';

/**
 * @typedef {import('./attention.js').Problem} Problem
 * @typedef {import('./attention.js').Attention} Attention
 */

const minutes = 60;
const mostDeploys = 4;

export function overview() {
  const head = el('section.hero'), tiles = el('div.tiles'), chart = el('div.chart'), covered = el('p.hint');
  const problems = new List({key: p => `${p.title} ${p.text}`, row: problem, size: 15});
  const verdict = el('p.empty'), readAttention = attentionReader();
  const latest = new List({key: g => g.key, row: g => g.rollout ? rolloutChange(g) : change(g), empty: 'No change is known.', size: 15});
  const deploys = deployCard(mostDeploys);
  const node = el('div', null, head, tiles, deploys.node, el('div.columns', null,
    el('section.card', null, el('h2', null, 'Needs attention'), problems.node, verdict, networkTest('')),
    el('section.card', null, el('h2', null, 'Recent changes'), covered, chart, latest.node)));
  return {title: 'Overview', node, update() {
    const members = [...state.members.values()], found = [...services(nodes()).values()];
    const status = countBy(members, statusOf);
    const instances = countBy(found.flatMap(s => s.instances), i => i.status);
    const attention = readAttention();
    const common = commonTag(members.filter(m => m.status === 'failed'), members);
    const well = found.every(s => s.instances.every(i => ['serving', 'draining'].includes(i.status)));
    fill(head, {status, common, attention, doubt: state.doubt, available: found.length > 0 && well}, headline);
    const versions = Object.entries(countBy(members.filter(m => m.status === 'alive' && versionOf(m)), versionOf))
      .sort(([a], [b]) => compare(b, a));
    const failing = new Set(serviceProblems(attention).filter(p => p.level === 'fault').map(p => p.subject)).size;
    fill(tiles, {status, instances, versions, services: found.length, failing, node: state.node, doubt: state.doubt, waits: state.waits}, summary);
    problems.update(attention.value?.attention ?? []);
    problems.node.hidden = !attention.value?.attention.length;
    verdict.textContent = verdictText(attention);
    verdict.hidden = !verdict.textContent;
    deploys.update(state.rollouts?.deployed ?? []);
    const changes = recentChanges(), steps = rolloutChanges();
    fill(covered, Object.values(state.complete).map(time => time > Date.now() + clock.skew - minutes * 60_000 && time), coverage);
    fill(chart, buckets(changes.concat(steps)), histogram);
    latest.update(group(changes).concat(steps).sort((a, b) => b.time - a.time));
  }};
}

/**
 * Says which changes the list has. A time is false if they are complete for the last hour.
 * @type {(since: (number | false)[]) => unknown[]}
 */
const coverage = ([members, instances]) => [
  'Members: ', members ? ['since ', clockTime(members)] : 'the last hour, or since this agent started', '. Instances: ',
  instances ? ['since ', clockTime(instances), '; earlier changes may be missing'] : 'the last hour', '.'];

/** @type {(attention: Attention) => string} */
const verdictText = ({value, error}) => error ? `Unknown: ${error}` : !value ? 'Asking the members…'
  : {ok: 'Nothing needs attention.', unknown: 'Not all parts could be read. The others are unknown.'}[value.level] ?? '';

/** @type {(text: string) => string} */
const capital = text => text.replace(/^./, first => first.toUpperCase());

function headline({status: {failed = 0, alive = 0}, common, attention: {value}, doubt, available}) {
  const worst = value?.attention.find(p => p.level === 'fault' || !p.local); // the list is sorted
  const others = (value?.attention.length ?? 0) - 1;
  const members = failed ? `${number(alive)} of ${number(alive + failed)} members are alive`
    : alive === 1 ? 'This agent is the only member' : `All ${number(alive)} members are alive`;
  const title = worst ? capital(worst.title) + (others > 0 ? `, and ${plural(others, 'more problem')}` : '')
    : members + (value && available ? ', all services are available' : '');
  return el('div.headline.' + (doubt ? 'warn' : tone(value?.level)), null,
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
const agentVersion = version => version === 'Serf' ? 'with Serf' : `with gossip ${version}`;

function summary({status, instances, versions, services, failing, node, doubt, waits}) {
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
        : el('p.counts', null, 'No member offers a service.'),
      failing > 0 && el('p.counts', null, statusLabel('fault', `${plural(failing, 'service')} with a fault`))),
    el('a.tile.card', {href: link('members', node)}, el('h2', null, 'As seen by'), el('strong', null, node),
      el('p.counts', null, doubt ? statusLabel('warn', 'Its list may be wrong') : statusLabel('ok', 'Its list is reliable')),
      waits.map(({name, reason}) => el('p.counts', {title: reason}, statusLabel('warn', `Not ready: waits for ${name}`)))),
  ];
}

/**
 * Returns the address of the view with the details of a problem.
 * @param {Problem} p
 * @returns {string}
 */
function details(p) {
  if (p.local) return link('members', state.node);
  const view = {
    services: 'services', balancers: 'services', deploys: 'services', rollouts: 'rollouts', handlers: 'entries',
    sites: 'sites', failover: 'sites',
  }[p.check] ?? 'members';
  return p.subject ? link(view, p.subject) : link(view);
}

/** @type {(p: Problem) => HTMLElement} */
const problem = p => el('li', null, el('a.row.problem', {href: details(p)},
  statusLabel(p.level), el('span.name', null, capital(p.title)), el('span.detail.clamp', {title: p.text}, p.text),
  p.remedy && el('span.detail.whole', null, '→ ' + p.remedy)));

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
