package setup

import (
	"maps"
	"strings"
	"testing"
)

func TestStreamLimits(t *testing.T) {
	t.Parallel()
	const (
		clients, servers, both = "tune.h2.fe.max-concurrent-streams", "tune.h2.be.max-concurrent-streams", "tune.h2.max-concurrent-streams"
		slots                  = "proto h2 max-reuse 0\"\n    servers = \"slots\"\n"
		named                  = "proto h2\"\n    connect_timeout"
	)
	withoutRuntime := strings.Replace(byHand, "runtime {", "# {", 1)
	for name, c := range map[string]struct {
		unknown, own, config string
		limits, backend      string
	}{
		"2.8":                 {limits: clients + " 1000\n    " + servers + " 1", backend: named},
		"2.6":                 {unknown: servers, limits: both + " 1000", backend: slots},
		"no Runtime API":      {unknown: servers, config: withoutRuntime, limits: both + " 1000", backend: "max-reuse 0\"\n    connect_timeout"},
		"own for clients":     {own: clients + " 50", limits: servers + " 1", backend: named},
		"own for servers":     {own: servers + " 50", limits: clients + " 1000", backend: slots},
		"own for both":        {own: both + " 50", backend: slots},
		"own, and sufficient": {own: both + " 50\n " + servers + " 1", backend: named},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			main := debianMain + "global\n " + c.own + "\n"
			h := history{t, "haproxy", files{mainFile: main, ownFile: c.config}}
			apply := func(r Request) {
				r.Kind, r.Service, r.Listen = h.kind, "rpc", anywhere
				p, err := planCase{request: r, stopped: true, unit: debianUnit, unknown: c.unknown}.plan(t, h.files)
				if err != nil {
					t.Fatal(err)
				}
				h.write(p)
			}

			apply(Request{Mode: modeGRPC})
			if c.limits != "" {
				c.limits = "\n" + limitsMark + "\nglobal\n    " + c.limits + "\n"
			}
			h.has(h.files[mainFile], main+c.limits+"\n"+grpcMark)
			h.has(h.files[ownFile], c.backend)

			first := maps.Clone(h.files)
			if apply(Request{}); !maps.Equal(h.files, first) {
				t.Errorf("a second run changes the files: %q", h.files)
			}
			if apply(Request{Remove: true}); h.files[mainFile] != main || strings.Contains(h.files[ownFile], "rpc") {
				t.Errorf("after -remove: %q", h.files)
			}
		})
	}
}

func TestStreamLimitsStayWhileNeeded(t *testing.T) {
	t.Parallel()
	h := history{t, "haproxy", files{mainFile: debianMain}}
	h.apply(Request{Mode: modeGRPC, Listen: anywhere})
	h.apply(Request{Service: "rpc", Mode: modeGRPC, Listen: "0.0.0.0:81"})
	h.apply(Request{Remove: true})
	h.has(h.files[mainFile], limitsMark)

	h.edit(mainFile, "streams 1\n", "streams 1\n    maxconn 9\n")
	h.apply(Request{Service: "rpc", Listen: "0.0.0.0:81", Remove: true})
	h.has(h.files[mainFile], "global\n    tune.h2.fe", "maxconn 9")
}
