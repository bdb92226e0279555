package main

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

// golden compares text with testdata/NAME. Set UPDATE=1 to write it.
func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s (UPDATE=1 rewrites it):\n--- got\n%s\n--- want\n%s", path, got, want)
	}
}

// someMembers have all forms of addresses: 4 bytes, IPv4 in 16 bytes, and IPv6.
func someMembers() []api.Member {
	return []api.Member{
		{Name: "alpha", Addr: net.IP{127, 0, 0, 1}, Port: 7946, Status: "alive", Tags: map[string]string{"role": "web", "dc": "<east>"}, DelegateMin: 2, DelegateMax: 5, DelegateCur: 5},
		{Name: "beta-2", Addr: net.ParseIP("127.0.0.2"), Port: 99, Status: "failed", DelegateMin: 2, DelegateMax: 6, DelegateCur: 4},
		{Name: "γ", Addr: net.ParseIP("::1"), Port: 7999, Status: "left", Tags: map[string]string{"x": "a\x1b[31m\nb|c"}, DelegateMin: 2, DelegateMax: 5, DelegateCur: 5},
	}
}

func TestMembersOutput(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	c := &cli{stdout: &b}
	b.WriteString(c.membersText(someMembers()) + "\n\n" + c.detailsText(someMembers(), nil, time.Time{}) + "\n\n" + c.membersText(someMembers()[1:2]) + "\n\n")
	if err := c.printJSON(membersJSON(someMembers(), true, nil)); err != nil {
		t.Fatal(err)
	}
	golden(t, "members.golden", b.String())
}

// TestReasons: gossip agents report reasons. Only -detailed shows them.
func TestReasons(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_800_000_000, 0)
	ago := func(d time.Duration) uint64 { return uint64(now.Add(-d).Unix()) }
	members := []api.Member{
		{Name: "alpha", Addr: net.IP{127, 0, 0, 1}, Port: 1, Status: "alive", Damped: true, Note: "flapping", Since: ago(time.Minute), Until: ago(-40 * time.Second)},
		{Name: "beta", Addr: net.IP{127, 0, 0, 1}, Port: 2, Status: "failed", Note: "no answer to probes", Since: ago(12 * time.Second)},
		{Name: "gamma", Addr: net.IP{127, 0, 0, 1}, Port: 3, Status: "left", Since: ago(3*time.Hour + 4*time.Minute + 5*time.Second)},
		{Name: "delta", Addr: net.IP{127, 0, 0, 1}, Port: 4, Status: "left", Note: "a\nb", Since: ago(80 * time.Hour)},
		{Name: "epsilon", Addr: net.IP{127, 0, 0, 1}, Port: 5, Status: "failed", Note: "the clock of the agent is ahead", Since: ago(-time.Hour)},
		{Name: "zeta", Addr: net.IP{127, 0, 0, 1}, Port: 6, Status: "alive"},
	}
	var b strings.Builder
	c := &cli{stdout: &b}
	b.WriteString(c.detailsText(members, nil, now) + "\n\n" + c.membersText(members) + "\n\n")
	if err := c.printJSON(membersJSON(members[:3], true, nil)); err != nil {
		t.Fatal(err)
	}
	if err := c.printJSON(membersJSON(members[:1], false, nil)); err != nil {
		t.Fatal(err)
	}
	golden(t, "reasons.golden", b.String())
}

func TestMonitorOutput(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	for _, e := range []api.Event{
		&api.UserEventRecord{Event: "user", LTime: 2, Name: "deploy", Payload: []byte("bar"), Coalesce: true},
		&api.UserEventRecord{Event: "user", LTime: 300, Name: "none"},
		&api.QueryEventRecord{Event: "query", ID: 1, LTime: 5, Name: "load", Payload: []byte("x")},
		&api.MemberEventRecord{Event: "member-update", Members: []api.Member{
			{Name: "beta", Addr: net.IP{127, 0, 17, 2}, Port: 17946, Tags: map[string]string{"x": "y"}, Status: "alive", ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 5},
		}},
	} {
		b.WriteString(eventText(e))
	}
	golden(t, "monitor.golden", b.String())
}

func TestChoose(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		args string
		name string
		rest string
		help bool
	}{
		{"", "", "", false},
		{"--help", "", "", true},
		{"nope -h", "nope", "", true},
		{"members -x y", "members", "-x y", false},
		{"members -h", "members", "", true},
		{"-h members", "members", "", true},
		{"event --version", "version", "", false},
		{"event deploy -v", "event", "deploy -v", false},
		{"event -- -v -h", "event", "-- -v -h", false},
		{"-format json members -name x", "members", "-format json -name x", false},
		{"-format=json -rpc-addr :1 members", "members", "-format=json -rpc-addr :1", false},
		{"-wait event deploy", "event", "-wait deploy", false},
		{"dns -format json check -name x", "dns check", "-format json -name x", false},
		{"-format json dns check", "dns check", "-format json", false},
		{"event dns check", "event", "dns check", false},
	} {
		_, name, rest, help := (&cli{getenv: os.Getenv}).choose(strings.Fields(tc.args))
		if name != tc.name || strings.Join(rest, " ") != tc.rest || help != tc.help {
			t.Errorf("%q: got %q %q %v", tc.args, name, rest, help)
		}
	}
}

func TestWaiting(t *testing.T) {
	t.Parallel()
	members := []api.Member{
		{Name: "a", Status: "alive", Tags: map[string]string{"role": "web"}},
		{Name: "b", Status: "alive"},
		{Name: "c", Status: "failed", Tags: map[string]string{"role": "web"}},
		{Name: "d", Status: "leaving"},
	}
	for name, tc := range map[string]struct {
		req       api.QueryRequest
		responses bool
		answers   string // a+ is an ack of a, a= a response
		over      bool
	}{
		"all":                {api.QueryRequest{RequestAck: true}, true, "a+ b= a= b+", true},
		"ack missing":        {api.QueryRequest{RequestAck: true}, true, "a+ b= a=", false},
		"no acks":            {api.QueryRequest{}, true, "b= a=", true},
		"acks alone":         {api.QueryRequest{RequestAck: true}, false, "b+ a+", true},
		"node":               {api.QueryRequest{FilterNodes: []string{"b", "c"}}, true, "b=", true},
		"tag":                {api.QueryRequest{FilterTags: map[string]string{"role": "^w"}}, true, "a=", true},
		"absent tag":         {api.QueryRequest{FilterTags: map[string]string{"role": "^$"}}, true, "b=", true},
		"bad expression":     {api.QueryRequest{FilterTags: map[string]string{"role": "("}}, true, "a= b=", false},
		"nobody, as we know": {api.QueryRequest{FilterNodes: []string{"zz"}}, true, "zz=", false},
	} {
		types := []string{api.QueryRecordAck}
		if tc.responses {
			types = append(types, api.QueryRecordResponse)
		}
		w, over := expectAnswers(members, tc.req, types...), false
		for _, answer := range strings.Fields(tc.answers) {
			if over {
				t.Errorf("%s: over before %s", name, answer)
			}
			r := api.QueryRecord{Type: api.QueryRecordResponse, From: strings.TrimRight(answer, "=+")}
			if strings.HasSuffix(answer, "+") {
				r.Type = api.QueryRecordAck
			}
			over = w.remove(r)
		}
		if over != tc.over {
			t.Errorf("%s: over is %v", name, over)
		}
	}
}

func TestReachVerdict(t *testing.T) {
	t.Parallel()
	r := reachabilityResult{Duplicates: []string{"dup"}}
	r.compare(map[string]bool{"a": true, "b": true, "dup": true}, map[string]bool{"a": true, "z": true, "dup": true})
	if r.OK || !slices.Equal(r.Missing, []string{"b"}) || !slices.Equal(r.Unexpected, []string{"z"}) {
		t.Errorf("%+v", r)
	}
	golden(t, "reachability.golden", r.verdict())
	var ok reachabilityResult
	ok.compare(map[string]bool{"a": true}, map[string]bool{"a": true})
	if !ok.OK || ok.verdict() != "Successfully contacted all live nodes\n" {
		t.Errorf("%+v %q", ok, ok.verdict())
	}
}

func TestResolveNames(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"web.service":        "web.service.gossip.",
		"web.service.gossip": "web.service.gossip.",
		"WEB.Service.GOSSIP": "WEB.Service.GOSSIP.",
		"web.service.":       "web.service.",
		"gossip":             "gossip.",
		"notgossip":          "notgossip.gossip.",
	} {
		if got := qualify(in, "gossip."); got != want {
			t.Errorf("%s: got %s, want %s", in, got, want)
		}
	}
	for want, a := range map[string]dnsclient.Answer{
		"n. does not exist (NXDOMAIN); names are NODE.node or SERVICE.service, see 'gossip members'": {Rcode: "NXDOMAIN"},
		"n. exists but has no A record": {Rcode: "NOERROR"},
		"n. is not in a zone of the DNS server at s:1 (REFUSED): Not Authoritative; name its zone with -dns-zone": {Rcode: "REFUSED", Reason: "Not Authoritative"},
		"the DNS server at s:1 cannot answer for n. (SERVFAIL): Not Ready":                                        {Rcode: "SERVFAIL", Reason: "Not Ready"},
	} {
		if err := emptyAnswerError("n.", "A", "s:1", a); err == nil || err.Error() != want {
			t.Errorf(" got %v\nwant %s", err, want)
		}
	}
}

// TestHelpOfEveryCommand checks the format of all help texts, such as the length of the lines.
func TestHelpOfEveryCommand(t *testing.T) {
	t.Parallel()
	for _, cmd := range commands() {
		var b strings.Builder
		c := &cli{stdout: &b, stderr: io.Discard, getenv: func(string) string { return "" }}
		if code := c.run(context.Background(), []string{"help", cmd.name}); code != 0 {
			t.Errorf("help %s: code %d", cmd.name, code)
		}
		if !strings.HasPrefix(b.String(), "Usage: gossip "+cmd.name) {
			t.Errorf("help %s: %s", cmd.name, b.String())
		}
		for line := range strings.Lines(b.String()) {
			if len(line) > 150 {
				t.Errorf("help %s: a line of %d characters: %s", cmd.name, len(line), line)
			}
		}
		for _, s := range cmd.subs {
			if !strings.Contains(b.String(), "\n  "+s.name+" ") {
				t.Errorf("help %s: %s is not in line with the others:\n%s", cmd.name, s.name, b.String())
			}
		}
	}
}
