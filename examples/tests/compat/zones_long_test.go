//go:build long

package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// Version 0.10.0 takes the key for any other meta. It passes the key on, and accepts each value.
func TestZonesBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	old, err := buildRelease(tree.src, "0.10.0")
	must(t, err)
	hosts := newCluster(t, nil, tree, old, old)
	caller, near, far := hosts[0], hosts[1], hosts[2]
	for h, zone := range map[*host]string{caller: "a", near: "a", far: "b"} {
		h.cli("tags", "-set", "zone="+zone).ok(t)
	}
	definition := func(h *host, name, minimum string) string {
		service := object{"name": name, "port": 19005, "meta": object{"gossip-prefer-zone": minimum}}
		return write(t, h.dir, "service.json", encode(t, object{"service": service}))
	}
	for _, h := range []*host{near, far} {
		h.cli("service", "register", definition(h, "shop", "1")).ok(t)
		h.cli("service", "register", definition(h, "odd", "yes")).ok(t)
	}
	resolves := func(h *host, name string, want ...string) {
		t.Helper()
		slices.Sort(want)
		eventually(t, func() error {
			got := strings.Fields(h.cli("resolve", "-short", name+".service.gossip").stdout)
			if slices.Sort(got); !slices.Equal(got, want) {
				return fmt.Errorf("%s on %s has %v, want %v", name, h.name, got, want)
			}
			return nil
		})
	}

	resolves(caller, "odd", near.ip, far.ip)
	resolves(near, "shop", near.ip, far.ip)
	resolves(caller, "shop", near.ip)
	caller.await("why shop", "traffic goes to 2 of 2", "Zone a has enough instances")
	if r := caller.cli("service", "register", definition(caller, "odd", "yes")); r.code != 1 || !strings.Contains(r.stderr, "from 1 to 65535") {
		t.Errorf("want a refusal, got %v", r)
	}

	near.start(tree)
	resolves(near, "odd", near.ip, far.ip)
	resolves(near, "shop", near.ip)
	near.start(old)
	resolves(near, "shop", near.ip, far.ip)
}
