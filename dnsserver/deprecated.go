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
	s.UDP = c["queries_udp"]
	s.TCP = c["queries_tcp"]
	s.TLS = c["queries_tls"]
	s.Truncated = c["truncated"]
	s.Stale = c["said_stale"]
	s.Silent = c["silent"]
	s.Errors = c["errors"]
	s.Slipped = c["rate_slipped"]
	s.Dropped = c["rate_dropped"]
	s.Lost = c["lost"]
	s.CookiesGood = c["cookies_good"]
	s.CookiesBad = c["cookies_bad"]
	s.TCPRefused = c["tcp_refused"]
	s.TCPEvicted = c["tcp_evicted"]
	s.TLSFailed = c["tls_failed"]

	s.Rcodes = map[string]uint64{}
	s.Types = map[string]uint64{}
	for key, n := range c {
		group, name, _ := strings.Cut(key, "_")
		switch {
		case group == "replies":
			s.Rcodes[strings.ToUpper(name)] = n
		case key == "type_other":
			s.Types[name] = n
		case group == "type":
			s.Types[strings.ToUpper(name)] = n
		}
	}
}
