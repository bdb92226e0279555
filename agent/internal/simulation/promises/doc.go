// Package promises tests whole agents against docs/reference/guarantees.md. clauses.md, in this
// folder, has the exact wording of each promise.
//
// A seed generates a scenario: operations of clients, faults and pauses. The scenario runs on real
// agents in virtual time. At each revision of an agent, the test reads its services and entries by
// DNS, HTTP and RPC, and compares them and the runs of its handlers with a model. The model knows only
// what clients did, what the agents confirmed, and which faults occurred. It shares no code with the
// agent.
//
// Half of the seeds have hosts as gossip init and gossip join leave them, with only the seeds of their
// invitations. In a quarter, invited hosts also have retry_join or short intervals. The last quarter has
// no invitations. In a third, await_entry_handlers is false, so that hosts take traffic from their start.
// go test runs 30 seeds and testdata; -short runs only ten seeds, and -all-seeds 260.
//
// The last digits of a seed select a generator, and -generator NAME overrides that. These are the shares:
//
//   - 30 %, procedures: hosts and seeds are added, removed, rebuilt, replaced and moved, and get new
//     addresses, names and keys. Writes, new hosts and kills come at the worst moment, steps are
//     forgotten, and keys are wrong. Operators adopt, merge and join.
//   - 19 %, services with ttl and HTTP checks: hosts are switched off one by one or at once, the gossip
//     port is closed, checks time out, and primaries return as standbys. Only testdata has late answers.
//   - 20 %, entries and events: addresses are reused, stores are full, and hosts are away for weeks.
//   - 20 %, good and bad rollouts of one key: hosts have up to six checks, with standbys, warnings,
//     long intervals, new IDs and missing handlers. Operators pause, approve, abort, repeat, undo,
//     freeze, protect, overwrite, drain, scale and shut hosts down. A shared database fails, or a
//     release on all hosts. A third of these seeds has the rules of gossip deploy.
//   - 10 %, two sites of three agents with failover rules: gateways, links, racks and sites fail.
//   - 1 %, a large cluster: 20 hosts with services and entries restart, or have one of the faults.
//
// The test leaves some things out:
//
//   - It records scripts instead of running them, and simulates service ports and check results.
//     While agents run, it simulates days by advancing only their wall clocks.
//   - It kills an agent only while that waits, not in the middle of a save. It sends no events to
//     Serf agents.
//   - Rollouts have no load balancers and no commands; the drills in examples/tests/drill have. The gate
//     and the order of waves are checked for members that no fault has concerned, and the reasons for
//     a pause or rollback in seeds without faults.
//   - Sites have no TLS.
//   - Invited hosts are set up as with -no-start, and their clients may do everything.
//   - Procedures have no new host names, cloned images or earlier versions. Their model does not read
//     the IDs of stores: it follows each entry, also into the files that are set aside.
//   - Only procedures without invitations have a cluster with several stores. The other seeds give
//     their cluster a name if a new host could be written to before it has met the others.
//
// To excuse an agent from a guarantee, the model may use only the steps of clients and operators,
// the faults and the bounds. What an agent reports can only add to what is required of it, and "not
// ready" needs a cause among the faults. losses_test.go derives such causes, and which instances of
// lost members are held, from the true state of their ports (ports_test.go). founding_test.go
// derives which invited hosts must or may have had the entries, and which hosts cannot be reached
// through a seed or a saved member.
//
// The generator fleet runs the procedures of operators on any number of clusters and stores. It has
// its own steps (fleet_test.go) and model (fleetmodel_test.go). The others test one cluster with one
// store, beside which a second one may run.
//
// In the generator rollouts, the model also knows the true state of each check (servers_test.go). It
// derives from that, and from the steps of operators, which releases must fail and which must arrive
// (rolloutmodel_test.go).
//
// eventorder_test.go has seeds of its own for the order of events: both sides of partitions send, hosts
// restart and join, and clocks are wrong by seconds, hours or years, and are corrected. Only handlers
// are observed there. -generator events soaks them.
//
// baddays_test.go has seeds of its own for the promise that a deploy makes nothing worse. They run
// client.Deploy on hosts that are sick before, with workers and a load balancer that counts requests.
// shareddays_test.go adds a database that a release exhausts or that fails by itself, hosts that any
// restart cures, fixes that make things worse, and a second job. baddaycheck_test.go judges both. These
// days have no migrations or smoke tests. Their seeds do not shrink; -generator days soaks them.
//
// A failure prints a shrunk scenario. Save it in testdata to make it a fixed test. A seed always
// gives the same scenario, but agents choose peers at random, so a failure may need several runs:
//
//	go test -run Soak -seed 4711 -seeds 1 -count 20
//	go test -run Scenarios/NAME -logs
//
// To test a new feature, add its steps to the tables in scenario_test.go and a generator, its
// facts to the model, and its answers to a reading.
package promises
