// Package gossip runs Serf's messages on memberlist. It is the only package that imports
// memberlist. Messages from memberlist are decoded, copied and posted to an inbox that never
// blocks. Messages of the core are queued or sent here. All protocol rules are in package state.
package gossip
