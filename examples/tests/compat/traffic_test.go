package compat

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// TestTraffic compares what clients and the application get behind the same 'gossip-lbsync init'.
// A new header is a change, too.
func TestTraffic(t *testing.T) {
	t.Parallel()
	var found []difference
	for _, c := range []struct{ name, options string }{
		{"port", ""},
		{"name", "-host=web.test"},
		{"trust", "-trusted-proxy=" + proxyIP},
		{"tcp", "-mode=tcp"},
		{"grpc", "-mode=grpc"},
	} {
		for _, kind := range kindsFor(c.options) {
			t.Run(c.name+","+kind, func(t *testing.T) {
				before, after := previous.traffic(t, kind, c.options), tree.traffic(t, kind, c.options)
				found = append(found, changedTraffic(c.name, kind, before, after)...)
			})
		}
	}
	if !t.Failed() {
		report(t, "traffic", found)
	}
}

// changedTraffic puts the new value into each name, so that a break accepts no other.
func changedTraffic(setUp, kind string, before, after surface) (found []difference) {
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if before[name] != after[name] {
			found = append(found, difference{setUp + " " + name + "=" + after[name] + " behind " + kind, fmt.Sprintf("was %q", before[name])})
		}
	}
	return found
}

func (b *build) traffic(t *testing.T, kind, options string) surface {
	f, s := newFront(t, kind, b), surface{}
	f.init(b, options).ok(t)
	f.await(surface{"status": "200"})
	for _, r := range []struct {
		name, from, method, url string
		header                  http.Header
	}{
		{"direct", clientIP, http.MethodPost, "http://web.test:8080/a%2Fb//c?d=%20", http.Header{"Cookie": {"a=b"}, "Authorization": {"Bearer x"}}},
		{"other name", clientIP, http.MethodGet, "http://other.test/.well-known/x", http.Header{}},
		{"proxied", proxyIP, http.MethodGet, "http://web.test/secure", forwarded},
		{"claimed", clientIP, http.MethodGet, "http://web.test/", http.Header{"X-Forwarded-For": {"192.0.2.1"}, "X_forwarded_for": {"192.0.2.1"}}},
	} {
		got, err := f.send(r.from, r.method, r.url, r.header)
		must(t, err)
		for name, value := range got {
			s["("+r.name+") "+name] = value
		}
	}
	return s
}

// The headers of a proxy pass, and no client can forge the last address.
func TestTrafficBehindProxy(t *testing.T) {
	t.Parallel()
	for _, kind := range balancerKinds {
		parallel(t, kind, func(t *testing.T) {
			f := newFront(t, kind, tree)
			f.init(tree, "").ok(t)
			f.await(surface{"status": "200"})
			got, err := f.send(proxyIP, http.MethodGet, "http://web.test/secure", forwarded)
			must(t, err)
			same(t, "the status", "200", got["status"])
			for name := range forwarded {
				want := forwarded.Get(name)
				if name == "X-Forwarded-For" {
					want += ", " + proxyIP
				}
				same(t, name, want, got["application "+name])
			}

			// Applications read the first line, the last one, or all.
			for _, claim := range [][]string{{""}, {"192.0.2.1,"}, {"192.0.2.1", "192.0.2.2"}} {
				got, err := f.send(clientIP, http.MethodGet, "http://web.test/", http.Header{"X-Forwarded-For": claim})
				must(t, err)
				if list := got["application X-Forwarded-For"]; strings.Contains(list, "\n") || !strings.HasSuffix(" "+list, " "+clientIP) {
					t.Errorf("for %q, want one line that ends with %s, got %q", claim, clientIP, list)
				}
			}
		})
	}
}
