// Package examples has a directory for each use case, with a program or a configuration, and tests that run them
// with the real programs: those of gossip, and HAProxy, dig, Terraform and Serf.
package examples
