// The latest user events, and a form that sends one and shows what each member did.

import {clock, clockTime, countList, el, fill, List, statusLabel} from './dom.js';
import {compare, countBy, plural, tone} from './model.js';
import {announce, may, messages, notify, onlyDiscovers, send, silence, state} from './state.js';

let sent; // the latest event of this page, with a receipt for each member

export function events() {
  const text = {autocomplete: 'off', spellcheck: 'false'};
  const name = el('input', {...text, id: 'event', required: true, placeholder: 'deploy'});
  const payload = el('input', {...text, id: 'payload', placeholder: 'optional'});
  const button = el('button.primary', null, 'Send');
  const fields = el('fieldset', null, el('label', null, 'Event', name), el('label', null, 'Payload', payload), button);
  const denied = el('p.hint', {hidden: true},
    'This session may not send events. Sign in with a token of level operate.');
  const submit = event => {
    event.preventDefault();
    const alive = [...state.members.values()].filter(m => m.status === 'alive');
    const what = `"${name.value}"` + (payload.value && ` with the payload "${payload.value}"`);
    const question = `Send the event ${what} to ${plural(alive.length, 'member')}? Their handlers run at once.`;
    if (confirm(question)) fire(name.value, payload.value, alive);
  };
  const form = el('form.toolbar', {onsubmit: submit}, fields, denied);
  const result = el('div', {role: 'status'});
  const receipts = new List({key: r => r.name, row: receipt});
  const log = new List({
    key: e => `${e.time} ${e.ltime} ${e.name}`, row: received, empty: 'No event has arrived since this agent started.',
  });
  const unreadable = el('p.empty', {hidden: true}, 'This session may not read events. Sign in with a token.');
  const results = el('section.card', {hidden: true}, result, receipts.node);
  return {title: 'Events', node: el('section', null, el('h1', null, 'Events'),
    el('section.card', null, el('h2', null, 'Send an event to all members'), form), results,
    el('section.card', null, el('h2', null, 'Received'), unreadable, log.node)), update() {
    fields.disabled = !may('operate');
    denied.hidden = !fields.disabled;
    results.hidden = !sent;
    if (sent) {
      const list = [...sent.receipts.values()];
      fill(result, [sent.name, sent.payload, sent.ended, sent.error, countBy(list, r => r.status), sent.down.length], progress);
      const rank = r => ['bad', 'warn', 'busy', 'ok', 'off'].indexOf(tone(r.status));
      receipts.node.hidden = list.length === 0;
      receipts.update(list.sort((a, b) => rank(a) - rank(b) || compare(a.name, b.name)));
    }
    unreadable.hidden = !onlyDiscovers();
    log.node.hidden = onlyDiscovers();
    log.update(state.events);
  }};
}

const longestWait = 600; // seconds for which the agent follows handlers
const confirmation = 10_000; // milliseconds until the first receipt

async function fire(name, payload, alive) {
  if (sent?.receipts.size) sent.stream.abort(); // without a receipt, it may not have been sent yet
  const stream = new AbortController();
  const event = sent = {name, payload, ended: 0, error: '', receipts: new Map(), down: [], stream};
  const giveUp = text => () => stream.abort(new Error(text));
  announce(stream, giveUp('Other tabs need the connections to the agent, so further results are not shown.'));
  // An agent that has not reached its cluster waits for it, but must not send the event minutes later.
  const unconfirmed = setTimeout(giveUp('The agent has not confirmed the event. If it is not under Received, it was not sent.'), confirmation);
  let silent;
  const heard = () => {
    clearTimeout(silent);
    silent = setTimeout(giveUp('The agent does not answer.'), silence);
  };
  notify();
  try {
    const response = await send('gossip/event', {
      method: 'POST', headers: {Accept: 'text/event-stream'}, signal: stream.signal,
      body: new URLSearchParams({name, payload, wait: longestWait}),
    });
    let done = false;
    for await (const {kind, data} of messages(response, heard)) {
      clearTimeout(unconfirmed);
      if (kind === 'error') throw new Error(data);
      if (event.receipts.size === 0) event.receipts = new Map(alive.map(m => [m.name, {name: m.name, status: 'pending'}]));
      if (kind === 'receipt') event.receipts.set(data.name, data);
      if (kind === 'result') Object.assign(event, {receipts: new Map(data.members.map(r => [r.name, r])), down: data.down ?? []});
      done = kind === 'result';
      notify();
    }
    if (!done) throw new Error('The agent stopped before all members had answered.');
  } catch (error) {
    event.error = (stream.signal.reason ?? error).message;
  }
  event.ended = Date.now() + clock.skew;
  clearTimeout(unconfirmed);
  clearTimeout(silent);
  stream.abort();
  notify();
}

function progress([name, payload, ended, error, counts, down]) {
  const all = Object.values(counts).reduce((a, b) => a + b, 0);
  const {pending = 0, silent = 0, missing = 0, waiting = 0, running = 0, unknown = 0} = counts;
  const {failed = 0, lost = 0, skipped = 0, died = 0} = counts;
  const reached = all - pending - silent - missing, busy = waiting + running;
  const bar = all > 0 && el('progress', {max: all, value: reached, 'aria-label': 'Members with the event'});
  const faults = failed + lost + skipped + died + (ended ? silent + missing : 0);
  const text = error || (faults ? `${plural(faults, 'member')} did not handle the event.`
    : all === 0 ? 'Sending the event …'
      : reached < all ? `${reached} of ${plural(all, 'member')} have the event …`
        : busy ? `All members have the event. Handlers ${ended ? 'had not ended' : 'still run'} on ${plural(busy, 'member')}.`
          : counts['no-handler'] === all ? 'No member has a handler for this event.'
            : unknown ? `No handler is known to have failed. There is no result from ${plural(unknown, 'member')}.`
              : `All ${plural(all, 'member')} have the event, and no handler failed.`);
  return [el('h2', null, `${name} `, el('span.hint', null, payload)), bar,
    el(error || faults ? 'p.error' : 'p', null, text, down > 0 && ` ${plural(down, 'member')} had failed before.`),
    countList(counts), ended > 0 && all > 0 && el('p.hint', null, 'The results are from ', clockTime(ended))];
}

const receipt = r => el('li.instance', null, statusLabel(r.status), el('div', null, r.name,
  r.seconds > 0 && el('span.hint', null, ` ${r.seconds.toFixed(2)} s`),
  (r.handlers ?? []).map(h => el('div.detail', null, el('code', null, h.command), ` ${h.state}`,
    h.error && `: ${h.error}`, h.output && el('pre', null, h.output)))));

const received = e => e.lost
  ? el('li.event.warn', null, clockTime(e.time), el('div', null, `${e.lost} events were too fast for this page.`))
  : el('li.event.ok', null, clockTime(e.time), el('div', null, el('strong', null, e.name),
    e.text && el('pre', null, e.text), e.payload && el('span.detail', null, `binary, base64: ${e.payload}`)));
