// A test of the network between the agent and one member or all, as in 'gossip doctor'.

import {action, clock, clockTime, el, List, statusLabel} from './dom.js';
import {milliseconds} from './model.js';
import {send} from './state.js';

/** Returns a button that starts the test, with its result. */
export function networkTest(node) {
  const verdict = el('ul.verdict');
  const findings = new List({key: f => [f.member, f.check, f.text].join(), row: finding, size: 30});
  findings.node.hidden = true;
  const run = action(node ? 'Test the connection' : 'Test the network', async () => {
    const signal = AbortSignal.timeout(300_000); // a large cluster with silent members takes long
    const result = await (await send('gossip/doctor?' + new URLSearchParams({node}), {method: 'POST', signal})).json();
    verdict.replaceChildren(...result.verdict.map(line => el('li', null, line)),
      el('li.hint', null, `The test took ${milliseconds(1000 * result.seconds)}, and ended at `, clockTime(Date.now() + clock.skew), '.'));
    const all = [{name: 'this agent', findings: result.agent ?? []}, ...result.members ?? []];
    const faults = all.flatMap(m => (m.findings ?? []).map(f => ({...f, member: m.name})))
      .filter(f => node || f.level === 'warn' || f.level === 'fault');
    findings.node.hidden = !faults.length;
    findings.update(faults);
  });
  return el('div.test', null, run, verdict, findings.node);
}

const finding = f => el('li.finding', null, statusLabel(f.level), el('div', null,
  el('span', null, `${f.member}: ${f.text}`), f.remedy && el('span.detail', null, f.remedy)));
