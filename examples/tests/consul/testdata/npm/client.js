// Writes through the first two agents of the arguments, and watches through the third.
const assert = require('node:assert/strict');
const {on} = require('node:events');
const Consul = require('consul');

const [first, second, watcher] = process.argv.slice(2).map(addr => {
  const [host, port] = addr.split(':');
  return new Consul({host, port});
});

/** Starts a watch, and returns a function that waits for a result. */
function watch(method, options) {
  const changes = on(watcher.watch({method, options}), 'change');
  return async wanted => {
    while (!wanted((await changes.next()).value[0]));
  };
}

async function main() {
  const key = watch(watcher.kv.get, {key: 'app/a'});
  const web = watch(watcher.health.service, {service: 'web', passing: true});
  await key(entry => entry === undefined);
  await web(list => list.length === 0);
  await first.kv.set('app/a', 'one');
  await key(entry => entry?.Value === 'one');
  await second.agent.service.register({name: 'web', port: 80, check: {ttl: '1h'}});
  await second.agent.check.pass('service:web');
  await web(list => list[0]?.Node.Node === 'n2' && list[0].Service.Port === 80);
  await second.agent.service.deregister('web');
  await web(list => list.length === 0);
  await assert.rejects(first.session.create(), /leader/);
  setTimeout(() => process.exit(), 1000); // a client that loops sends hundreds of requests
}

main();
