// The list of services, and the page of a service.

import {action, ago, countList, el, fill, link, List, statusLabel} from './dom.js';
import {compare, countBy, endpoint, plural, services, states, stateSince, words} from './model.js';
import {labelReader, nodes, poller, state} from './state.js';
import {aboutRequests, attentionReader, serviceProblems} from './attention.js';
import {deployCard, deployedFor} from './deploys.js';
import {check, checksAge, checksOf, filterField, tableHead} from './members.js';
import {observer, requestsCell, runsCell, troubled} from './observed.js';
import {releaseLabel, releaseReader} from './releases.js';
import {serviceFailover} from './sites.js';

const summary = ({name, available, instances}) =>
  ({name, available, counts: countBy(instances, i => i.status), total: instances.length});

export function servicesView(params) {
  const input = filterField('services', params.get('q') ?? '', 'Name of a service', () => update(true));
  const list = new List({
    key: s => s.name, row,
    empty: 'No services. Define one in the configuration of an agent, or give a member the tag svc:NAME=PORT.',
  });
  const readAttention = attentionReader();
  const update = restart => {
    const filter = words(input.value);
    const found = services(nodes()), problems = Map.groupBy(serviceProblems(readAttention()), p => p.subject);
    for (const name of problems.keys()) if (name && !found.has(name)) found.set(name, {name, instances: [], available: 0});
    const rank = s => ['bad', 'warn', 'ok'].indexOf(health(s));
    list.update([...found.values()]
      .filter(s => filter.every(w => s.name.toLowerCase().includes(w)))
      .map(s => ({...summary(s), worst: problems.get(s.name)?.[0]}))
      .sort((a, b) => rank(a) - rank(b) || compare(a.name, b.name)), restart);
  };
  return {title: 'Services', update, node: el('section', null,
    el('h1', null, 'Services'), el('div.toolbar', null, input),
    el('div.card.table', null, tableHead('service', ['Service', 'Available', 'Instances']), list.node))};
}

const health = s => s.available === 0 || s.worst?.level === 'fault' ? 'bad'
  : s.available < s.total || s.counts.critical || s.broken || s.worst || s.troubled ? 'warn' : 'ok';

const row = s => el('li', null, el('a.row.service', {href: link('services', s.name)},
  el('span.name', null, s.name),
  el('span', null, el('span.status.' + health(s), null, s.available === 0 ? 'down' : `${s.available} of ${s.total}`)),
  el('span.counts', null, s.total > 0 && countList(s.counts, states), s.worst && el('span.detail', null, s.worst.title))));

/** Returns the page of a service. */
export function service(name) {
  const head = el('div'), dns = el('section.card'), readInfo = poller('gossip/info');
  const readLabel = labelReader(name);
  const list = new List({key: i => `${i.member}/${i.id}`, row: instance, empty: 'No member offers this service.'});
  const deploys = deployCard(Infinity), readReleases = releaseReader(), unread = el('div');
  const more = el('p.hint', null, `The first ${rowsWithChecks} instances show their checks. For the others, open their member.`);
  const columns = el('div', {'aria-hidden': 'true'}), observe = observer(name), readChecks = checkReader();
  const attention = el('section.card'), readAttention = attentionReader();
  const failover = el('section.card'), readFailover = poller('gossip/failover?' + new URLSearchParams({service: name}));
  const balancers = el('section.card'), readBalancers = poller('gossip/balancers?' + new URLSearchParams({service: name}));
  const node = el('section', null, head, attention, deploys.node, el('div.pair', null, balancers, dns, failover),
    el('section.card', null, el('h2', null, 'Instances'), unread, columns, list.node, more));
  return {title: name, node, update() {
    const found = services(nodes()).get(name) ?? {name, instances: [], available: 0};
    const counted = readBalancers(null, 4000), seen = observe(found.instances.length);
    // Failed requests are a problem of the service, not of the load balancer that counts them.
    const inFront = {...counted, value: counted.value?.map(b => ({...b, problems: b.problems.filter(p => !aboutRequests(p))}))};
    const problems = [
      ...(counted.value ?? []).flatMap(b => b.problems.filter(aboutRequests).map(p => ({...p, text: `load balancer on ${b.node}: ${p.text}`}))),
      ...serviceProblems(readAttention()).filter(p => p.subject === name && !aboutRequests(p)),
    ].sort((a, b) => (b.level === 'fault') - (a.level === 'fault'));
    attention.hidden = problems.length === 0;
    fill(attention, problems, () => [el('h2', null, 'Needs attention'), el('ul.list', null, problems.map(problem))]);
    balancers.hidden = !inFront.value?.length && !inFront.error;
    fill(balancers, inFront, ({value, error}) => [el('h2', null, 'Load balancers'),
      el('ul.list', null, value?.map(balancer)), error && el('p.hint', null, error)]);
    const broken = inFront.value?.filter(b => balancerLevel(b) === 'fault').length ?? 0;
    const trouble = found.instances.some(i => i.status !== 'maintenance' && troubled(seen.of(i.member.name, i.instance.id)));
    fill(head, {...summary(found), broken, worst: problems[0], troubled: trouble}, s => [
      el('p.crumbs', null, el('a', {href: link('services')}, 'Services')),
      el('h1', null, name, ' ',
        el('span.pill.' + health(s), null, {ok: 'available', warn: 'degraded', bad: s.available ? 'fault' : 'down'}[health(s)])),
      el('p.lead', null, `${s.available} of ${plural(s.total, 'instance')} can get requests.`,
        s.broken > 0 && ` ${plural(s.broken, 'load balancer has', 'load balancers have')} a fault.`)]);
    const info = readInfo(null, 10000).value ?? state.info; // DNS starts late if its port was taken
    fill(dns, [info.dns?.addr, info.dns?.zone, found.instances.some(i => i.instance.port), readLabel()], address);
    const {sites, rules, active, checks} = state.links;
    failover.hidden = sites.length + rules.length === 0;
    if (!failover.hidden) {
      fill(failover, readFailover([rules, active, checks], 5000), ({value, error}) =>
        [el('h2', null, 'Failover'), value && serviceFailover(value), error && el('p.hint', null, error)]);
    }
    const deployed = deployedFor(name), releases = readReleases(deployed);
    deploys.update(deployed);
    const deploying = deployed.length > 0 || found.instances.some(i => seen.of(i.member.name, i.instance.id).runs);
    fill(columns, deploying, columnTitles);
    columns.hidden = found.instances.length === 0;
    fill(unread, [releases.error && `The releases are not shown: ${releases.error}`, ...seen.notes],
      notes => notes.map(text => text && el('p.hint', null, text)));
    const rows = found.instances.map(({member, instance, status}) => ({
      ...instance, member: member.name, external: member.external, ...seen.of(member.name, instance.id), deploying,
      answers: member.status === 'alive' && !member.serf && !member.external,
      releases: member.status === 'alive' ? releases.of(member.name, instance.id) : [],
      host: instance.address || (member.external ? member.addr : member.addr.replace(/:\d+$/, '')),
      status, since: stateSince(member, instance), note: status === 'down' ? member.note : '',
      output: status === 'down' ? '' : instance.output,
    })).sort((a, b) => states.indexOf(a.status) - states.indexOf(b.status) || troubled(b) - troubled(a) || compare(a.member, b.member));
    list.update(rows.map((row, n) => row.answers && n < rowsWithChecks ? {...row, ...readChecks(row, rows)} : row));
    more.hidden = rows.length <= rowsWithChecks;
  }};

  function address([addr, zone, ports, label]) {
    if (!addr) return [el('h2', null, 'DNS'), el('p', null, 'DNS is disabled on this agent.')];
    if (label === undefined) return el('h2', null, 'DNS');
    if (!label) return [el('h2', null, 'DNS'), el('p', null, 'The name is too long for DNS.')];
    const full = `${label}.service.${zone.replace(/\.$/, '')}`;
    const [, host, port] = /^(.*):(\d+)$/.exec(addr);
    const server = ['0.0.0.0', '[::]', ''].includes(host) ? '127.0.0.1' : host.replace(/[[\]]/g, '');
    return [el('h2', null, 'DNS'), copyable('Name', full),
      copyable('Query', `dig +short @${server} -p ${port} ${full}${ports ? ' SRV' : ''}`)];
  }
}

/**
 * A gossip-lbsync with its load balancers.
 * @typedef {{level: 'ok' | 'warn' | 'fault', code?: string, text: string, remedy?: string}} BalancerProblem
 * @typedef {{node: string, name: string, reports: boolean, problems: BalancerProblem[], routes?: {route: string}[]}} Balancer
 */

/** @type {(p: BalancerProblem) => HTMLElement} */
const problem = p => el('li.finding', null, statusLabel(p.level),
  el('div', null, p.text, p.remedy && el('span.detail', null, '→ ' + p.remedy)));

/** @type {(b: Balancer) => string} */
const balancerLevel = b => ['fault', 'warn'].find(level => b.problems.some(p => p.level === level)) ?? (b.reports ? 'ok' : 'unknown');

/** @type {(b: Balancer) => HTMLElement} */
const balancer = b => el('li.finding', null, statusLabel(balancerLevel(b)), el('div', null,
  el('a', {href: link('members', b.node)}, b.node), el('span.mono', {title: 'state_dir of gossip-lbsync'}, ` ${b.name}`),
  (b.routes ?? []).map(r => el('span.detail.mono', null, `route ${r.route}`)),
  b.problems.map(p => [el('pre', null, p.text), p.remedy && el('span.detail', null, '→ ' + p.remedy)]),
  !b.reports && el('span.detail', null, 'Its program reports no faults.')));

/** Shows a text with a button that copies it. */
function copyable(label, text) {
  const code = el('code', null, text);
  const copy = action('Copy', async () => {
    try {
      await navigator.clipboard.writeText(text);
    } catch { // browsers allow it only on this host and with TLS
      getSelection().selectAllChildren(code);
      throw new Error('Press Ctrl+C.');
    }
    const button = copy.firstChild;
    button.textContent = 'Copied';
    setTimeout(() => { button.textContent = 'Copy'; }, 2000);
  }, {'aria-label': `Copy: ${text}`});
  return el('div.copyable', null, el('span.hint', null, label), code, copy);
}

/** Only its member knows the single checks of an instance, so each of these rows can cost a query. */
const rowsWithChecks = 10;

/**
 * Returns a function that returns the last answer of a member for the checks of an instance. The rows
 * of one member share a query.
 * @typedef {{member: string, id: string, status: string, output?: string}} Row
 * @returns {(row: Row, all: Row[]) => {checks: import('./members.js').Check[], unchecked?: string, output?: string}}
 */
function checkReader() {
  const readers = new Map();
  return ({member, id, status, output}, all) => {
    if (!readers.has(member)) readers.set(member, poller('gossip/checks?' + new URLSearchParams({node: member})));
    const stamp = all.filter(row => row.member === member).map(row => [row.id, row.status, row.output]);
    const {value, error} = readers.get(member)(stamp, Math.max(10000, checksAge(state.members.get(member))));
    if (!value) return {checks: [], unchecked: error && `Single checks are not shown: ${error}`};
    // The checks have the present outputs, so they replace the one that the member has published.
    const checks = checksOf(value, id).map(c => c.status === 'passing' ? {...c, output: ''} : c);
    const replaced = status !== 'maintenance' && checks.some(c => c.output);
    return {checks, unchecked: checks.length === 0 ? 'No health check' : undefined, output: replaced ? '' : output};
  };
}

/** @type {(deploying: boolean) => string} */
const instanceClasses = deploying => deploying ? '.instance.deployed' : '.instance.counted';

/** @type {(deploying: boolean) => HTMLElement} */
const columnTitles = deploying => el(`div${instanceClasses(deploying)}.titles.hint`, null,
  ['State', 'Instance', 'Requests', ...deploying ? ['Runs', 'Assigned release'] : []].map(text => el('span', null, text)));

/** Members publish an output only when the status changes. Maintenance has a fixed text. */
const reasonOf = ({reason, note, output, status}) =>
  [reason, note, output && (status === 'maintenance' ? output : `${output} (when the status changed)`)].filter(Boolean).join(': ');

const instance = i => el('li' + instanceClasses(i.deploying), null,
  statusLabel(i.status === 'serving' && troubled(i) ? 'warn' : i.status, i.status), el('div', null,
  i.external ? `${i.member} (external)` : el('a', {href: link('members', i.member)}, i.member),
  el('span.mono', null, ` ${endpoint(i.host, i.port)}`),
  i.share !== 100 && ` weight ${i.share}`, i.priority > 0 && ` backup ${i.priority}`,
  (i.tags ?? []).map(text => [' ', el('span.tag', null, text)]), ' ', ago(i.since),
  reasonOf(i) && el('pre', null, reasonOf(i)), i.runs?.differences?.map(d => el('span.detail', null, d.text)),
  i.checks?.length > 0 && el('ul', null, i.checks.map(check)), i.unchecked && el('span.detail', null, i.unchecked)),
  requestsCell(i.requests), i.deploying && [runsCell(i.runs), el('div.cell', {'data-label': 'Assigned'}, i.releases.map(releaseLabel))]);
