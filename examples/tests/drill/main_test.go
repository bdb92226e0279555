package main

import (
	"context"
	"net"
	"slices"
	"testing"
)

func TestSpecs(t *testing.T) {
	fixed := 0
	for _, p := range procedures {
		fixed += int(p.fixedSeeds())
	}
	for name, tt := range map[string]struct {
		options
		want int
	}{
		"a seed alone repeats one drill": {options{seed: 7}, 1},
		"count":                          {options{count: 200}, 200},
		"fixed":                          {options{fixed: true}, fixed},
		"long":                           {options{long: true, count: 1}, len(procedures) + 1},
		"one procedure":                  {options{fixed: true, procedure: "move"}, 1},
		"a pattern":                      {options{fixed: true, procedure: "rotate-*"}, 3},
		"a list":                         {options{fixed: true, procedure: "rotate-*,move"}, 4},
	} {
		distinct := map[spec]bool{}
		for s := range tt.specs() {
			distinct[s] = true
		}
		if len(distinct) != tt.want {
			t.Errorf("%s: %d drills, want %d", name, len(distinct), tt.want)
		}
	}
}

func TestPrintedSeedRepeatsTheFleet(t *testing.T) {
	for s := range (options{count: 100, seed: 1}).specs() {
		again := slices.Collect(options{procedure: s.procedure, seed: s.seed}.specs())
		p, _ := findProcedure(s.procedure)
		if len(again) != 1 || chooseFleet(newRandom(again[0]), p, s.seed) != chooseFleet(newRandom(s), p, s.seed) {
			t.Fatalf("%s is repeated as %v", s, again)
		}
	}
}

func TestTwinCases(t *testing.T) {
	for s := range (options{procedure: "twin:all,pairs", count: 100, seed: 1}).specs() {
		again := slices.Collect(options{procedure: s.procedure, seed: s.seed}.specs())
		if _, err := parseTwinCase(s.procedure); err != nil || !slices.Equal(again, []spec{s}) {
			t.Errorf("%s is repeated as %v: %v", s, again, err)
		}
	}
	for _, name := range []string{"twin:", "twin:loss+rain", "twin:loss@caddy"} {
		if _, err := parseTwinCase(name); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestMostFleetsAreInvited(t *testing.T) {
	for _, p := range procedures {
		invited, seeds := 0, 0
		for s := range (options{procedure: p.name, count: 1600, seed: 1}).specs() {
			f := chooseFleet(newRandom(s), p, s.seed)
			if f.way == byDeploy { // it always has an invitation
				continue
			}
			if seeds++; f.invited {
				invited++
			}
		}
		least, most := seeds*2/3, seeds*5/6
		switch p.name {
		case "name", "encrypt", "part", "invited-upgrade":
			least, most = 0, 0
		case "invited-new", "invited-seeds", "invited-founder", "invited-outlive", "restore", "revoke-token", "restart-at-once":
			least, most = seeds, seeds
		}
		if invited < least || invited > most {
			t.Errorf("%s: %d of %d fleets are invited, want %d to %d", p.name, invited, seeds, least, most)
		}
	}
}

func TestNameServer(t *testing.T) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	n := &network{records: map[string][]string{
		"seeds.prod.test": {"10.0.0.11", "10.0.0.12"}, "_gossip._tcp.prod.test": {"web-1.prod.test"},
	}}
	go n.serveNames(conn)
	resolver := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", conn.LocalAddr().String())
	}}
	if ips, err := resolver.LookupNetIP(t.Context(), "ip4", "seeds.prod.test."); len(ips) != 2 {
		t.Errorf("addresses: %v, %v", ips, err)
	}
	_, targets, err := resolver.LookupSRV(t.Context(), "gossip", "tcp", "prod.test.")
	if len(targets) != 1 || targets[0].Target != "web-1.prod.test." || targets[0].Port != 7946 {
		t.Errorf("SRV: %v, %v", targets, err)
	}
	if ips, err := resolver.LookupNetIP(t.Context(), "ip4", "other.test."); err == nil {
		t.Errorf("an unknown name has %v", ips)
	}
	if reply := n.answer(append(make([]byte, 12), 9, 'a')); reply != nil {
		t.Errorf("reply to a truncated query: %v", reply)
	}
}

func TestBacklogGetsASpareProcessor(t *testing.T) {
	for procedure, want := range map[string]int{
		"twin:pause-all": 5, "twin:drain+pause-one": 5, "twin:pause-brief": 1, "twin:hang-one": 1, "move": 1,
	} {
		if got := (spec{procedure: procedure}).weight(); got != want {
			t.Errorf("%s: got %d, want %d", procedure, got, want)
		}
	}
}
