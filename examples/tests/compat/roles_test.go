package compat

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// savedService has the roles in a file service-*.json.
type savedService struct {
	Roles struct {
		Primary  struct{ Member string }
		Standbys map[string]string
		Former   []struct{ Member string }
	}
}

// awaitState waits until the saved state of a service passes a check.
func (lb *balancer) awaitState(service string, passes func(text string) bool) {
	lb.t.Helper()
	eventually(lb.t, func() error {
		files, err := filepath.Glob(filepath.Join(lb.dir, "state", "service-"+service+"*.json"))
		must(lb.t, err)
		if len(files) != 1 {
			return fmt.Errorf("want one state of %s, got %q", service, files)
		}
		if text := read(lb.t, files[0]); !passes(text) {
			return fmt.Errorf("the state of %s is %s", service, text)
		}
		return nil
	})
}

func (lb *balancer) awaitRoles(primary, former string) {
	lb.t.Helper()
	lb.awaitState("web", func(text string) bool {
		roles := decode[savedService](lb.t, text).Roles
		var members []string
		for _, role := range roles.Former {
			members = append(members, role.Member)
		}
		return roles.Primary.Member == primary && len(roles.Standbys) == 2 && strings.Join(members, " ") == former
	})
}

// The primary changes while gossip-lbsync is stopped. Only the saved roles then show which server
// was replaced, and must lose its sessions.
func storedLbsyncRoles(t *testing.T, writer, reader *build) {
	promote := func(lb *balancer, b *build, primary *host, former string) {
		for _, h := range lb.hosts {
			h.cli("service", "check", "service:web", "critical").ok(t)
		}
		primary.cli("service", "check", "service:web", "passing").ok(t)
		eventually(t, func() error {
			if r := lb.hosts[0].cli("resolve", "-short", "web.service.gossip"); strings.TrimSpace(r.stdout) != primary.ip {
				return fmt.Errorf("want only %s from %v", primary.ip, r)
			}
			return nil
		})
		stop := lb.start(b)
		lb.awaitRoles(primary.name, former)
		stop()
	}
	lb := written(t, writer, func() leftover {
		lb := newBalancer(t, writer, 1, 1, 1)
		settings := strings.Replace(read(t, lb.dir, "lbsync.hcl"), "probation = false", "probation = false\nmode = \"tcp\"", 1)
		write(t, lb.dir, "lbsync.hcl", settings)
		for _, h := range lb.hosts {
			h.cli("tags", "-delete=svc:web").ok(t)
			h.register("web")
		}
		promote(lb, writer, lb.hosts[0], "")
		promote(lb, writer, lb.hosts[1], "n1")
		return leftover{balancer: lb}
	}).balancer

	changeAll(reader, lb.hosts...)
	promote(lb, reader, lb.hosts[2], "n1 n2")
}

// A critical Redis keeps its place on the ring, or its keys would move.
func storedInterruptedCache(t *testing.T, writer, reader *build) {
	interrupted := func(text string) bool { return len(matches(`"interrupted": ?(true)`, text)) == 1 }
	l := written(t, writer, func() leftover {
		lb := newBalancer(t, writer, 1, 1)
		h := lb.hosts[0]
		h.cli("tags", "-delete=svc:store").ok(t)
		h.register("store")
		stop := lb.start(writer)
		before := ring(t, read(t, lb.dir, "pools.yml"))

		h.cli("service", "check", "service:store", "critical").ok(t)
		lb.awaitState("store", interrupted)
		stop()
		return leftover{balancer: lb, notes: object{"ring": before}}
	})

	lb := l.balancer
	changeAll(reader, lb.hosts...)
	lb.cli(reader, "once").ok(t)
	lb.awaitState("store", interrupted)
	same(t, "the ring", noted[string](t, l, "ring"), ring(t, read(t, lb.dir, "pools.yml")))
}

// The entry of a load balancer has its rings. gossip-lbsync is stopped, so only the agent's file
// says when a drain moves the keys of a cache.
func storedAnnouncedRings(t *testing.T, writer, reader *build) {
	const show, want = "service show -format=json store", `"keys_move_after_seconds": 120`
	h := written(t, writer, func() leftover {
		lb := newBalancer(t, writer, 1)
		h := lb.hosts[0]
		h.cli("tags", "-delete=svc:store").ok(t)
		h.register("store")
		const block = `service "store" {`
		write(t, lb.dir, "lbsync.hcl", strings.Replace(read(t, lb.dir, "lbsync.hcl"), block, block+"\ndrain { timeout = \"2m\" }", 1))

		stop := lb.start(writer)
		h.await(show, want)
		stop()
		return leftover{hosts: lb.hosts}
	}).hosts[0]

	h.start(reader)
	h.await(show, want)
}
