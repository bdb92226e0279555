package compat

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// TestTraffic compares what clients and the application get behind the same 'gossip-lbsync init'.
// A script may be of any release, so no later release wins here. A new header is a change, too.
func TestTraffic(t *testing.T) {
	t.Parallel()
	var found []difference
	for _, c := range []struct{ name, options, since string }{
		{"port", "", "0.5.0"},
		{"name", "-host=web.test", "0.6.0"},
		{"trust", "-trusted-proxy=" + proxyIP, "0.6.0"},
		{"tcp", "-mode=tcp", "0.6.0"},
	} {
		for _, kind := range balancerKinds {
			if c.name == "tcp" && kind == "nginx" {
				continue
			}
			t.Run(c.name+","+kind, func(t *testing.T) {
				current := tree.traffic(t, kind, c.options)
				for _, release := range releases {
					if release.since(c.since) {
						found = append(found, changedTraffic(release, c.name, kind, release.traffic(t, kind, c.options), current)...)
					}
				}
			})
		}
	}
	if !t.Failed() {
		report(t, "traffic", found)
	}
}

// changedTraffic puts the new value into each name, so that an exception accepts no other.
func changedTraffic(release *build, setUp, kind string, before, after surface) (found []difference) {
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if before[name] != after[name] {
			value := strings.ReplaceAll(after[name], ", ", ",") // ", " separates the names of an exception
			found = append(found, difference{release.name, setUp + " " + name + "=" + value + " behind " + kind, `was "` + before[name] + `"`})
		}
	}
	return found
}

func (b *build) traffic(t *testing.T, kind, options string) surface {
	f, s := newFront(t, kind), surface{}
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

// TestTrafficBehindProxy states the promise of 0.5.0, which a comparison with 0.6.0 cannot show.
func TestTrafficBehindProxy(t *testing.T) {
	t.Parallel()
	for _, kind := range balancerKinds {
		parallel(t, kind, func(t *testing.T) {
			f := newFront(t, kind)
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
