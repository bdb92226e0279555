// Package mirror fills a view.Store from another agent's RPC, or from a file that 'gossip members
// -format json' wrote. So programs that read views, above all the DNS server, run on hosts without
// an agent.
//
// A gossip agent reports how reliable its view is, and which members are damped. A Serf agent does
// not. Then package trust assesses its list here.
//
// While the agent cannot be reached, its last members remain, marked as stale. After a limit they
// must not be used any more: see Ready. An agent that is reached again may have just started. So
// for a while, missing members do not count as removed.
package mirror
