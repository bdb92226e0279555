//go:build unix

package reconcile_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

// routedMembers returns five members with n routes: each of its own service, or all of one service.
func routedMembers(n int, oneService bool) []api.Member {
	members := make([]api.Member, 5)
	for i := range members {
		members[i] = api.Member{Name: fmt.Sprint("host-", i), Addr: net.IPv4(127, 0, 0, byte(i+1)), Status: api.StatusAlive}
	}

	for number := range n {
		tag := fmt.Sprintf("route=site-%d.example.com/api", number)
		if first := members[0].Registered; oneService && len(first) > 0 {
			first[0].Tags = append(first[0].Tags, tag)
			continue
		}
		name := fmt.Sprint("site-", number)
		m := &members[number%len(members)]
		m.Registered = append(m.Registered, service.Instance{
			ID: name, Name: name, Port: uint16(10000 + number), Weight: 100, Status: service.Passing, Tags: []string{tag},
		})
	}
	return members
}

// BenchmarkChangeBesideRoutes measures a change of the weight of the service web, on a host with routes
// of other services: the time until HAProxy has it, and the CPU time of gossip-lbsync.
func BenchmarkChangeBesideRoutes(b *testing.B) {
	for _, kind := range []string{"services", "tags"} {
		for _, n := range []int{50, 500} {
			b.Run(fmt.Sprint(kind, "=", n), func(b *testing.B) { changeBeside(b, routedMembers(n, kind == "tags"), n) })
		}
	}
}

func changeBeside(b *testing.B, members []api.Member, routes int) {
	balancer := lbtest.HAProxy(b)
	agent := agenttest.Start(b, "lb", nil) // for the entries of the owners
	text := strings.NewReplacer(
		`source "gossip" { settle = "0s" }`, fmt.Sprintf("source \"gossip\" {\nsettle = \"0s\"\naddress = %q\n}", agent.RPCAddr()),
		`backend "web" {`, "backend \"routes\" { service = \"routes\" }\nbackend \"web\" {",
	).Replace(fmt.Sprintf(benchConfig, noWaits))
	text += "service \"routes\" {\nroutes = [\"example.com\"]\nendpoint { allow_loopback = true }\n}\n"
	src := newSource()
	_, loop := runLoop(b, src, balancer.Dir, text)

	setWeight := func(weight uint16) {
		list := slices.Clone(members)
		web := service.Instance{ID: "web", Name: "web", Port: 8080, Weight: weight, Status: service.Passing}
		list[0].Registered = append(slices.Clone(list[0].Registered), web)
		src.members(list...)
	}
	setWeight(100)
	lbtest.Eventually(b, func() error {
		time.Sleep(100 * time.Millisecond) // a status is costly
		status := loop.Status()
		owned := slices.DeleteFunc(status.Routes, func(r reconcile.RouteStatus) bool { return !r.Owner })
		if len(owned) != routes || status.Targets[0].State != reconcile.InSync {
			return fmt.Errorf("%d routes, and %+v", len(owned), status.Targets)
		}
		return nil
	})
	time.Sleep(2 * time.Second) // the new servers end their probation

	const changes, pause = 20, 100 * time.Millisecond
	var took []time.Duration
	before := cpu(b)
	for b.Loop() {
		for n := range uint16(changes) {
			start := time.Now()
			setWeight(n + 1)
			for servers(b, balancer.Admin)["host-0"].Weight != int(n+1) {
				if time.Since(start) > time.Minute {
					b.Fatal("HAProxy has not got the change")
				}
				time.Sleep(time.Millisecond)
			}
			took = append(took, time.Since(start))
			time.Sleep(pause)
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64((cpu(b)-before).Microseconds())/1000/float64(len(took)), "cpu-ms")
	report(b, took, "applied")
}
