// Package promises tests whole agents against docs/guarantees.md.
//
// A seed generates a scenario: operations of clients, faults and pauses. The scenario runs on real
// agents in virtual time. At each revision of an agent, the test reads its services and entries by
// DNS, HTTP and RPC, and compares them and the runs of its handlers with a model. The model knows only
// what clients did, what the agents confirmed, and which faults occurred. It shares no code with the
// agent. Each seventh seed above 300 is about two sites, and with -sites all are. Each fifth one is about
// rollouts, and with -rollouts all are. Of the others, even seeds are mostly about services, odd seeds
// about entries, events and two clusters. With -returns, whole clusters return beside other stores.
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
