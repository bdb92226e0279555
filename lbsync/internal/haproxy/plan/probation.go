package plan

import (
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// probation returns the command that puts a server on probation: HAProxy counts it as down until its
// health check passes, so that it gets no requests before that. Otherwise HAProxy counts a server as
// up when it is added, moved to another address, or leaves maintenance. The command must be the last
// on the line that enables the server.
func (b Backend) probation(ref cli.Ref, want conf.Server) []cli.Command {
	if !b.Probation || !want.Checked() {
		return nil
	}
	return []cli.Command{cli.On("set server", ref, "health", "down")}
}

// CheckStatus returns the status in the result of a check, such as L7STS in "L7STS/503", or L4CON in
// "L4CON (Connection refused)".
func CheckStatus(found string) string {
	if end := strings.IndexAny(found, "/ "); end >= 0 {
		return found[:end]
	}
	return found
}

// NotFailing reports whether the last check of the server has passed, or none has run yet.
func (s Server) NotFailing() bool {
	status := CheckStatus(s.Found)
	return status == "" || status == "INI" || strings.HasSuffix(status, "OK")
}

// skipsProbation reports whether a returning server skips its probation, because clients would get
// errors otherwise. A rolling restart of agents takes each server out for a moment, and can reach
// the last one while all others are still on probation. The other servers of that outage skip it,
// too: the first one could not take all traffic.
func (m *planner) skipsProbation(b Backend, want conf.Server) bool {
	proof, proven := m.known.Proven[Endpoint{b.Name, want.Addr}]
	outage := !m.staying || proof.Outage
	if !proven || !outage {
		return false
	}
	hasProbation := b.Probation && want.Checked()
	return hasProbation && !want.Agent() && want.Weight > 0
}

// patience is the time that a server may need to pass its checks, as a multiple of CheckTime.
const patience = 20

// stuck reports whether a server that was added at runtime fails its checks for a long time, while
// another server passes them. Then HAProxy may treat it differently from servers in its file, and a
// reload helps. If nothing listens on its port, a reload does not help.
func stuck(want conf.Server, got Server, others map[string]Server) bool {
	failsChecks := got.Watched() && !got.Up() && !got.InMaint()
	nothingListens := strings.HasPrefix(got.Found, "L4CON")
	if !failsChecks || nothingListens || got.Since < patience*CheckTime(want) {
		return false
	}

	for _, o := range others {
		if o.HealthKnown() && o.Up() {
			return true
		}
	}
	return false
}

// reserve counts the servers that get requests while others are on probation. If all servers change
// their ports at the same time, they move one after another.
type reserve struct {
	serving int  // number of servers that get requests
	staying bool // a server that gets requests keeps them after this plan
	coming  bool // another server is expected to pass its checks soon
}

// serves reports whether a server can get new requests.
func serves(s Server) bool {
	return s.Up() && !s.InMaint() && !s.ServerState.Draining() && s.Weight > 0
}

// reserveOf counts the servers of a backend that get requests, and finds out whether any will
// later.
func reserveOf(b Backend, have map[string]Server) (r reserve) {
	for _, want := range b.Servers {
		got, ok := have[want.Name]
		wantsTraffic := !want.Disabled && want.Weight > 0
		if ok && serves(got) {
			r.serving++
			r.staying = r.staying || wantsTraffic
		}

		down := ok && !got.Up() && !got.InMaint()
		mayPassSoon := down && got.Since < patience*CheckTime(want)
		if wantsTraffic && (!ok || mayPassSoon) {
			r.coming = true
		}
	}
	return r
}

// requestMove reports whether a server that gets requests may move to another address now, and
// whether it may be on probation there. The last one may not, because clients would get errors
// until its check passes. A server that goes on probation is taken out of the reserve.
func (r *reserve) requestMove() (now, probation bool) {
	switch {
	case r.serving > 1:
		r.serving--
		r.coming = true
		return true, true
	case r.coming:
		return false, false
	default:
		return true, false
	}
}

// CheckTime returns how long a working server may need to pass its checks after it was down.
func CheckTime(s conf.Server) time.Duration {
	inter := 2 * time.Second
	rise := 2
	if o, ok := s.Option("inter"); ok {
		inter = duration(o.Value, inter)
	}
	if o, ok := s.Option("downinter"); ok { // inter remains the time limit of each check
		inter = max(inter, duration(o.Value, inter))
	}
	if o, ok := s.Option("rise"); ok {
		if n, err := strconv.Atoi(o.Value); err == nil {
			rise = max(n, 1)
		}
	}
	return inter * time.Duration(rise)
}

// duration parses a time of HAProxy: a number with a unit, or in milliseconds.
func duration(text string, fallback time.Duration) time.Duration {
	if ms, err := strconv.Atoi(text); err == nil {
		return time.Duration(ms) * time.Millisecond
	}
	if days, ok := strings.CutSuffix(text, "d"); ok {
		if n, err := strconv.Atoi(days); err == nil {
			return time.Duration(n) * 24 * time.Hour
		}
	}
	if d, err := time.ParseDuration(text); err == nil {
		return d
	}
	return fallback
}
