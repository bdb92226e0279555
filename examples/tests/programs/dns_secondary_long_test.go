//go:build long && unix

package programs_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

// TestSecondaries keeps BIND, Knot and NSD in sync during 200 changes, and during a restart of the
// agent.
func TestSecondaries(t *testing.T) {
	t.Parallel()
	ctx, stage := within(t), stage(t)
	followers := secondaries(t)
	dns := must(loopback.FreeAddr("127.0.0.1"))(t)
	config := "dns_tsig_keys = \"tsig.key\"\n"
	var names, transfers, notifies []string
	for _, s := range followers {
		names = append(names, s.name)
		transfers = append(transfers, fmt.Sprintf("%q", "127.0.0.0/8 key="+s.name))
		notifies = append(notifies, fmt.Sprintf("%q", s.addr+" key="+s.name))
	}
	config += "dns_transfer = [" + strings.Join(transfers, ", ") + "]\ndns_notify = [" + strings.Join(notifies, ", ") + "]\n"
	must(stage.Write("tsig.key", keyFile(names...)))(t)
	must(stage.Write("agent.hcl", config))(t)
	settings := []string{"-config-file=agent.hcl", "-dns-addr=" + dns, "-tag=role=web", "-tag=port=8080"}
	a := startAgent(ctx, t, stage, harness.AgentConfig{Name: "a", Args: settings})
	a.DNS = dns
	b := startAgent(ctx, t, stage, harness.AgentConfig{Name: "b", Args: []string{"-dns-addr=", "-join=" + a.Gossip, "-tag=svc:web=81"}})
	sees(ctx, t, a, "b", "alive")
	for _, s := range followers {
		s.start(t, stage, a.DNS)
	}
	for _, s := range followers {
		s.same(ctx, t, stage, a.DNS)
		out := must(stage.Run(ctx, nil, need(t, "dig"), "@"+harness.Host(s.addr), "-p", strconv.Itoa(harness.Port(s.addr)), "web.query.gossip"))(t)
		if !strings.Contains(out.Stdout, "status: NOERROR") || !strings.Contains(out.Stdout, "NS\tns-a.gossip.") {
			t.Errorf("%s does not refer to the agent for a name that the copy lacks:\n%s", s.name, out.Stdout)
		}
	}
	serial := func() int {
		for _, r := range must(transfer(ctx, t, stage, a.DNS, "bind"))(t) {
			if f := strings.Fields(r); f[3] == "SOA" {
				return must(strconv.Atoi(f[6]))(t)
			}
		}
		t.Fatal("no SOA record")
		return 0
	}
	first := serial()
	const changes = 200
	for i := 1; i <= changes; i++ {
		tags := []string{"-set", fmt.Sprintf("svc:api%d=%d", i%7, 1000+i), "-set", fmt.Sprint("build=", i), "-delete", fmt.Sprintf("svc:api%d", (i+3)%7)}
		must(a.Must(ctx, "tags", tags...))(t)
		if i%10 == 0 {
			must(b.Must(ctx, "tags", "-set", fmt.Sprintf("svc:web=%d", i)))(t)
		}
		if i%50 == 0 {
			for _, s := range followers {
				s.same(ctx, t, stage, a.DNS)
			}
		}
	}
	if got := serial() - first; got < changes {
		t.Errorf("the serial grew by %d in %d changes", got, changes)
	}
	log := a.Log()
	for _, s := range followers {
		increments, fallbacks := s.transfers(log, "IXFR"), s.transfers(log, "\"AXFR instead")
		if increments < 10 || fallbacks > 0 {
			t.Errorf("%s: %d increments, %d fallbacks", s.name, increments, fallbacks)
		}
		t.Logf("%s: %d increments", s.name, increments)
	}

	// After its restart, the agent does not know the versions of the secondaries. Its serial is
	// lower than theirs, because there was more than one change a second.
	before := serial()
	a.Kill()
	again := startAgent(ctx, t, stage, harness.AgentConfig{
		Name: "a2", Gossip: a.Gossip, RPC: a.RPC, Args: append(settings, "-node=a", "-data-dir=empty", "-rejoin", "-join="+b.Gossip),
	})
	again.DNS = dns
	a = again
	for _, s := range followers {
		want := s.same(ctx, t, stage, a.DNS)
		if text := strings.Join(want, "\n"); strings.Contains(text, "api") {
			t.Errorf("%s has records of the run before", s.name)
		}
		// If two versions arrive at once, NSD may request a full transfer.
		if n := s.transfers(a.Log(), "\"AXFR instead"); n == 0 && s.name != "nsd" {
			t.Errorf("%s got all without having asked for an increment:\n%s", s.name, a.Log())
		}
	}
	if now := serial(); now <= before {
		t.Errorf("the serial is %d, and was %d", now, before)
	}
}

// TestSecondariesOfManyMembers: the configurations of the examples accept services with more
// members than BIND allows by default, and names as they were typed.
func TestSecondariesOfManyMembers(t *testing.T) {
	t.Parallel()
	ctx, stage := within(t), stage(t)
	followers := secondaries(t)
	var members []string
	for i := range 150 {
		members = append(members, fmt.Sprintf(`{"name": "n%d", "addr": "10.0.0.%d:7946", "tags": {"role": "web", "port": "80"}, "status": "alive"}`, i, i+1))
	}
	const cloudName = "web-02.abcdefghij0123456789klmnop.ax.internal.example.net"
	members = append(members, `{"name": "`+cloudName+`", "addr": "10.0.1.1:7946", `+
		`"tags": {"svc:runner_x64": "80", "version": "2.1", "opt": "a=b"}, "status": "alive"}`)
	must(stage.Write("members.json", `{"members": [`+strings.Join(members, ",")+"]}"))(t)
	dns := must(loopback.FreeAddr("127.0.0.1"))(t)
	args := []string{"dns", "serve", "-members-file", stage.Path("members.json"), "-node=n0", "-dns-addr=" + dns}
	var names []string
	for _, s := range followers {
		names = append(names, s.name)
		args = append(args, "-dns-transfer=key="+s.name)
	}
	args = append(args, "-dns-tsig-keys="+must(stage.Write("tsig.key", keyFile(names...)))(t))
	must(stage.Start("dns", stage.Program("gossip"), args...))(t)
	eventually(ctx, t, func() error { _, err := transfer(ctx, t, stage, dns, "bind"); return err })
	for _, s := range followers {
		s.start(t, stage, dns)
	}
	for _, s := range followers {
		if n := len(s.same(ctx, t, stage, dns)); n < 10*150 {
			t.Errorf("%s: %d records", s.name, n)
		}
		for _, name := range []string{cloudName + ".node", "runner_x64.service", "2.1.version.tag", "a=b.opt.runner_x64.service"} {
			out := must(stage.Run(ctx, nil, need(t, "dig"), "@"+harness.Host(s.addr), "-p", strconv.Itoa(harness.Port(s.addr)), "+short", name+".gossip"))(t)
			if strings.TrimSpace(out.Stdout) != "10.0.1.1" {
				t.Errorf("%s answers %q for %s", s.name, out.Stdout, name)
			}
		}
	}
}
