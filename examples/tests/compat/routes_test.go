package compat

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// Only the saved state has the routes and the numbers of their backends while the agent is down.
func storedRoutes(t *testing.T, writer, reader *build) {
	const route = "shop.example.com/api"
	setUp := func(f front, b *build, options string) result {
		return f.cli(b, fmt.Sprintf("init -routes -pid-file=%s/pid %s haproxy", f.dir, options))
	}
	options := func(f front) string { return "-domain=example.com -listen=" + f.listen }
	awaitRoute := func(f front) {
		t.Helper()
		for path, want := range map[string]string{route + "/a": "200", "shop.example.com/other": "404"} {
			eventually(t, func() error {
				if got, err := f.send(clientIP, http.MethodGet, "http://"+path, http.Header{}); got["status"] != want {
					return fmt.Errorf("%s: got %q, %v; want %s", path, got, err, want)
				}
				return nil
			})
		}
	}
	backend := func(f front, b *build) (found string) {
		eventually(t, func() error {
			r := f.cli(b, "status")
			found = fmt.Sprint(matches(`route `+route+` +owned by shop, backend (\S+)`, r.stdout))
			return r.shows("owned by shop")
		})
		return found
	}

	l := written(t, writer, func() leftover {
		f := newFront(t, "haproxy", writer)
		h, blank := f.hosts[0], f.frontends()
		write(t, f.dir, "lbsync.hcl", read(t, f.dir, "lbsync.hcl")+
			"service \"routes\" {\n  routes = [\"example.com\"]\n  endpoint { allow_loopback = true }\n}\n")
		setUp(f, writer, options(f)).ok(t)
		stop := f.start(writer)
		defer stop()

		// So the route does not have the first number, which a new state would give it.
		h.cli("service", "register", "-name=first", "-port=19005", "-tag=route=first.example.com").ok(t)
		h.await("kv get lbsync/routes/first.example.com", "first")
		h.cli("service", "register", "-name=shop", "-port=19005", "-tag=route="+route).ok(t)
		awaitRoute(f)
		h.cli("service", "rm", "first").ok(t)
		return leftover{front: f, notes: object{"blank": blank, "backend": backend(f, writer)}}
	})

	f, h := l.front, l.hosts[0]
	_, stop := daemon(t, f.dir, reader.path(lbsync), "run", "-config=lbsync.hcl")
	same(t, "the backend without an agent", noted[string](t, l, "backend"), backend(f, reader))
	awaitRoute(f)

	h.start(reader)
	awaitPage(t, "http://"+f.http+"/readyz")
	h.cli("kv", "get", "lbsync/routes/"+route).ok(t, "shop")
	same(t, "the backend", noted[string](t, l, "backend"), backend(f, reader))
	awaitRoute(f)
	if reader == tree { // without a further init
		eventually(t, func() error {
			if got, err := f.send(clientIP, http.MethodGet, "http://"+route+"/../other", http.Header{}); got["status"] != "400" {
				return fmt.Errorf("a path that leaves the route gets %q, %v", got, err)
			}
			return nil
		})
	}

	setUp(f, reader, options(f)).ok(t, "Nothing to change")
	stop()
	setUp(f, reader, "-remove").ok(t)
	same(t, "the configuration", noted[string](t, l, "blank"), f.frontends())
	if text := read(t, f.dir, "lbsync.hcl"); strings.Contains(text, "target ") {
		t.Errorf("the target remains:\n%s", text)
	}
}
