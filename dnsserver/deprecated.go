package dnsserver

import (
	"strings"
	"time"
)

// Material is the earlier name of Credentials.
//
// Deprecated: Use Credentials.
type Material = Credentials

// LatencyLimit returns the upper limit of a bucket of Latency, or 0 for the last one.
//
// Deprecated: Use Latency.Quantile.
func LatencyLimit(bucket int) time.Duration {
	if bucket >= latencyBuckets-1 {
		return 0
	}
	return time.Microsecond << bucket
}

// fillDeprecated copies Counts to the deprecated fields.
func (s *Stats) fillDeprecated() {
	c := s.Counts
	s.UDP, s.TCP, s.TLS = c["queries_udp"], c["queries_tcp"], c["queries_tls"]
	s.Truncated, s.Stale, s.Silent, s.Errors = c["truncated"], c["said_stale"], c["silent"], c["errors"]
	s.Slipped, s.Dropped, s.Lost = c["rate_slipped"], c["rate_dropped"], c["lost"]
	s.CookiesGood, s.CookiesBad = c["cookies_good"], c["cookies_bad"]
	s.TCPRefused, s.TCPEvicted, s.TLSFailed = c["tcp_refused"], c["tcp_evicted"], c["tls_failed"]
	s.Rcodes = map[string]uint64{}
	s.Types = map[string]uint64{}
	for key, n := range c {
		switch group, name, _ := strings.Cut(key, "_"); {
		case group == "replies":
			s.Rcodes[strings.ToUpper(name)] = n
		case key == "type_other":
			s.Types[name] = n
		case group == "type":
			s.Types[strings.ToUpper(name)] = n
		}
	}
}
