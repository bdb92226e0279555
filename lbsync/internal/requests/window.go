// Package requests keeps the requests of the last minute, and decides whether too many have failed. It
// does no I/O, and takes the time as an argument.
package requests

import (
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

const (
	length = time.Minute
	// The recent requests are those of recentTime, or the last recentRequests if these are more. They
	// show the start and the end of an outage, which the whole minute can hide for nearly its length.
	recentTime     = 15 * time.Second
	recentRequests = 20
	// minSample limits a Window to about 60 samples, however often the load balancer is read.
	minSample = time.Second

	// A problem requires minErrors failed requests, and a share of failures above its limit.
	minErrors     = 10
	serviceLimit  = 0.5
	degradedLimit = 0.1
	serverLimit   = 0.05
)

// Counts are requests by the name of their server.
type Counts map[string]api.RequestCount

// Window has the requests of one service on one load balancer. The zero value is empty.
type Window struct {
	samples []sample // the oldest first
}

// sample has the requests between two reads.
type sample struct {
	from, to time.Time
	all      api.RequestCount
	servers  Counts // without idle ones
}

// Add records the requests since the last call.
func (w *Window) Add(now time.Time, counts Counts) {
	// Start a new sample, unless the last one is still shorter than minSample.
	if len(w.samples) == 0 {
		w.samples = []sample{{from: now, servers: Counts{}}}
	} else if last := w.samples[len(w.samples)-1]; last.to.Sub(last.from) >= minSample {
		w.samples = append(w.samples, sample{from: last.to, servers: Counts{}})
	}

	last := &w.samples[len(w.samples)-1]
	last.to = now
	for name, c := range counts {
		if c.Total > 0 {
			last.all = last.all.Add(c)
			last.servers[name] = last.servers[name].Add(c)
		}
	}

	w.samples = slices.DeleteFunc(w.samples, func(s sample) bool { return now.Sub(s.to) >= length })
}

// Clone returns a copy to which requests can be added.
func (w *Window) Clone() Window {
	samples := slices.Clone(w.samples)
	if n := len(samples); n > 0 { // only the last one changes
		samples[n-1].servers = maps.Clone(samples[n-1].servers)
	}
	return Window{samples}
}

// Rate returns the requests per second of a server within recentTime, and the share that failed.
func (w *Window) Rate(now time.Time, server string) (perSecond, failed float64) {
	var sum api.RequestCount
	var span time.Duration
	for _, s := range w.samples {
		if now.Sub(s.to) < recentTime {
			sum = sum.Add(s.servers[server])
			span += s.to.Sub(s.from)
		}
	}
	return float64(sum.Total) / max(span, minSample).Seconds(), sum.Share()
}

// HasFailures reports whether any request has failed. Otherwise Judge and Degraded find nothing.
func (w *Window) HasFailures() bool {
	return slices.ContainsFunc(w.samples, func(s sample) bool { return s.all.Errors > 0 })
}

// Judge reports whether over half of all requests fail. If not, it returns the servers, sorted, on which
// over 5% fail, and twice the share of the others.
func (w *Window) Judge(now time.Time) (outage bool, servers []string) {
	if w.exceeds(now, serviceLimit, func(s sample) api.RequestCount { return s.all }) {
		return true, nil
	}

	failing := map[string]bool{}
	for _, s := range w.samples {
		for name, c := range s.servers {
			if c.Errors > 0 {
				failing[name] = true
			}
		}
	}

	servers = slices.Sorted(maps.Keys(failing))
	return false, slices.DeleteFunc(servers, func(name string) bool {
		return !w.exceeds(now, serverLimit, func(s sample) api.RequestCount { return s.servers[name] })
	})
}

// Degraded reports whether over a tenth of the requests fail, apart from those of some servers.
func (w *Window) Degraded(now time.Time, except []string) bool {
	var rest Window
	for _, s := range w.samples {
		for _, name := range except {
			s.all.Total -= s.servers[name].Total
			s.all.Errors -= s.servers[name].Errors
		}
		rest.samples = append(rest.samples, s)
	}
	return rest.exceeds(now, degradedLimit, func(s sample) api.RequestCount { return s.all })
}

// exceeds reports whether the share of failures is above limit, either recently or in the whole
// minute. part selects the requests to judge from each sample, such as those of one server. They
// are also compared with all other requests.
func (w *Window) exceeds(now time.Time, limit float64, part func(sample) api.RequestCount) bool {
	// Sum the samples from the newest one backwards. own has the requests that part selects.
	var sum, recent struct{ own, others api.RequestCount }
	for _, s := range slices.Backward(w.samples) {
		age := now.Sub(s.to)
		own := part(s)
		if age >= length {
			break
		}
		sum.own = sum.own.Add(own)
		sum.others = sum.others.Add(api.RequestCount{
			Total:  s.all.Total - own.Total,
			Errors: s.all.Errors - own.Errors,
		})

		// The recent period is recentTime. With little traffic, it reaches further back, until it
		// has recentRequests.
		if age < recentTime || recent.own.Total < recentRequests {
			recent = sum
		}
	}
	minute := sum

	if recent.own.Exceeds(limit, minErrors, recent.others) {
		return true
	}

	// Judge the whole minute, too, so that a short dip below the limit does not flip the result.
	// But ignore the minute once the recent share is down to half the limit.
	stillFailing := recent.own.Share() > limit/2
	return stillFailing && minute.own.Exceeds(limit, minErrors, minute.others)
}
