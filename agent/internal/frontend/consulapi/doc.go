// Package consulapi serves the part of Consul's HTTP API that needs no leader, so that existing clients work with a gossip
// cluster: catalog and health of services, registration at this agent, and the key-value store.
//
// Clients rely on details that Consul's documentation does not mention. Each of them has a test, and
// docs/consul.md lists the differences.
package consulapi
