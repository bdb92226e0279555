// Package clustertest has the helpers that the tests of whole clusters share. Those tests are in
// ../clusters, or in package node if they need its private parts.
//
// Cluster and Fleet run agents in virtual time, and observe them only through their public methods,
// RPC and HTTP. The functions of realtime.go are for agents that package agenttest has started.
package clustertest
