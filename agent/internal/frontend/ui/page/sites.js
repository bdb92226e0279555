// The other sites with their gateways, and the failover rules.

import {ago, el, fill, link, List, statusLabel} from './dom.js';
import {gatewayStatus, milliseconds, number, plural, seconds, tone} from './model.js';
import {state} from './state.js';

/** Returns the view of all sites. */
export function sitesView() {
  const lead = el('p.lead');
  const sites = new List({key: s => s.name, row: site, empty: 'No gateway follows another site.'});
  const active = new List({key: f => f.service, row: failover, empty: 'No service is in another site.'});
  const rules = new List({key: r => r.service, row: rule, empty: 'There are no rules. Add one with gossip failover set.'});
  const node = el('section', null, el('h1', null, 'Sites'), lead, el('div.columns', null, sites.node, el('div', null,
    el('section.card', null, el('h2', null, 'In another site now'), active.node),
    el('section.card', null, el('h2', null, 'Failover rules'), rules.node))));
  return {title: 'Sites', node, update() {
    const {links} = state;
    fill(lead, links.datacenter, name => name && `This is the site ${name}. Its gateways copy the services of other sites.`);
    sites.update(links.sites);
    active.update(links.active);
    const checked = links.rules.map(r => ({...r, check: links.checks.find(c => c.rule === r.service)}));
    rules.update(checked.toSorted((a, b) => (a.service === '*') - (b.service === '*')));
  }};
}

const effects = {
  stale: 'Questions about this site get the last copy, and failover skips it.',
  down: 'Questions about this site get an error, and failover skips it.',
};

const fact = (name, ...value) => el('div', null, el('dt', null, name), el('dd', null, value));

/** @param {import('./model.js').Site} s */
const site = s => el('li.card.site', null,
  el('h2', null, s.name, ' ', el('span.pill.' + tone(s.state), null, s.state)),
  s.state !== 'up' && el('p.reason.' + tone(s.state), null, effects[s.state], el('span.detail', null, s.problem)),
  el('dl.facts', null,
    fact('Copy', s.state === 'up' ? 'current' : s.confirmed ? ['from ', ago(s.confirmed)] : 'none'),
    fact('Instances', number(s.instances)),
    fact('Round trip', s.round_trip_seconds ? milliseconds(1000 * s.round_trip_seconds) : 'unknown')),
  el('ul', {'aria-label': 'Gateways'}, (s.gateways ?? []).map(gateway)));

/** @param {import('./model.js').Gateway} g */
const gateway = g => el('li.instance', null, statusLabel(gatewayStatus(g), g.connected ? 'connected' : 'no link'),
  el('div', null, 'Gateway ', el('a', {href: link('members', g.node)}, g.node),
    g.connected && (g.writing ? ' writes the copy' : ' is ready to take over'),
    g.source && el('span.detail.mono', null, g.source),
    (g.problems ?? []).map(text => el('pre', null, text))));

const serviceLink = name => el('a', {href: link('services', name)}, name);

/** @param {import('./model.js').Failover} f */
const failover = f => el('li.rule', null, el('span.mark.warn'), serviceLink(f.service), ` is in ${f.site}`,
  el('span.detail', null, `${number(f.healthy)} healthy there, ${number(f.local_healthy)} here`));

/**
 * Describes the failover of one service.
 * @param {Pick<import('./model.js').Links, 'rules' | 'active' | 'checks'>} own the agent's answer for that service
 * @returns {HTMLElement}
 */
export const serviceFailover = ({rules, active, checks}) => el('ul', null, active.map(failover),
  rules.map(r => rule({...r, check: checks?.[0]})),
  rules.length === 0 && el('li.hint', null, 'No rule: if all instances here fail, clients get none of another site. Add one with ',
    el('code', null, 'gossip failover set'), '.'));

/** @param {import('./model.js').FailoverRule & {check?: import('./model.js').FailoverCheck}} r */
const rule = r => el('li.rule', null, r.check && el('span.mark.' + tone(r.check.level)),
  r.service === '*' ? 'All other services' : serviceLink(r.service),
  ` ${r.service === '*' ? 'fail' : 'fails'} over to ${r.sites?.join(', ') || 'the nearest site'}`,
  el('span.detail', null, `A site needs at least ${plural(r.min_healthy || 1, 'healthy instance')}. `,
    `Traffic returns ${r.return_after_seconds ? 'after ' + seconds(r.return_after_seconds) : 'at once'}.`),
  r.check && outcome(r.check));

/** @param {import('./model.js').FailoverCheck} check */
function outcome({rule, level, problems = [], services}) {
  const covered = services.filter(f => f.site);
  const next = [...Map.groupBy(covered, f => f.site)].map(([site, list]) => rule === '*'
    ? `${site} would take over ${plural(list.length, 'service')}.`
    : `${site} would take over with ${plural(list[0].healthy, 'healthy instance')}.`);
  return [
    next.length > 0 && el('span.detail', null, next.join(' ')),
    problems.length > 0 && el('p.reason.' + tone(level), null, level === 'fault' && 'This rule cannot work.',
      problems.map(text => el('span.detail', null, text))),
  ];
}
