// Package monitoring serves metrics in the text format of Prometheus, and the state of the agent
// for load balancers and supervisors.
package monitoring

import (
	"bytes"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/access"
)

// Page is a list of metrics in the text format of Prometheus
// (https://prometheus.io/docs/instrumenting/exposition_formats/).
type Page struct{ text bytes.Buffer }

// Sample is a value with its labels: pairs of a name and any text.
type Sample struct {
	Value  float64
	Labels []string
}

// Gauge adds a metric that can rise and fall.
func (p *Page) Gauge(name, help string, samples ...Sample) { p.add("gauge", name, help, samples) }

// Counter adds a metric that only rises. Its name ends with _total.
func (p *Page) Counter(name, help string, samples ...Sample) { p.add("counter", name, help, samples) }

// Value returns a sample without labels.
func Value[N int | uint64 | float64](n N) Sample { return Sample{Value: float64(n)} }

// Bool returns 1 for true and 0 for false.
func Bool(b bool) Sample {
	if b {
		return Sample{Value: 1}
	}
	return Sample{}
}

var escape = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// add writes a metric with one line for each sample: name{label="text",...} value. A metric without
// samples is left out.
func (p *Page) add(kind, name, help string, samples []Sample) {
	if len(samples) == 0 {
		return
	}

	fmt.Fprintf(&p.text, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
	for _, s := range samples {
		p.text.WriteString(name)
		for i := 0; i < len(s.Labels); i += 2 {
			separator := ","
			if i == 0 {
				separator = "{"
			}
			text := escape.Replace(strings.ToValidUTF8(s.Labels[i+1], "?"))
			fmt.Fprintf(&p.text, `%s%s="%s"`, separator, s.Labels[i], text)
		}
		if len(s.Labels) > 0 {
			p.text.WriteByte('}')
		}
		p.text.WriteString(" " + strconv.FormatFloat(s.Value, 'g', -1, 64) + "\n")
	}
}

// Server serves /metrics, /healthz and /readyz.
type Server struct {
	// Collect adds the present metrics, unless the caller may not read them.
	Collect func(access.Caller, *Page) error
	// Ready returns why the agent cannot answer questions about the cluster yet, or nil.
	Ready func() error
}

// Level returns what a request needs. Everyone may ask whether the agent runs.
func (s *Server) Level(r *http.Request) access.Level {
	if r.URL.Path == "/metrics" {
		return access.Read
	}
	return access.None
}

// ServeHTTP answers a request. /healthz always succeeds, and /readyz only while the agent is ready.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	switch r.URL.Path {
	case "/metrics":
		var p Page
		if err := s.Collect(access.CallerOf(r.Context()), &p); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(p.text.Bytes()) // fails only if the client has disconnected
	case "/readyz":
		if err := s.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fallthrough
	case "/healthz":
		_, _ = w.Write([]byte("ok\n")) // fails only if the client has disconnected
	default:
		http.NotFound(w, r)
	}
}
