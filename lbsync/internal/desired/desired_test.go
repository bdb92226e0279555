package desired_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

func member(name, addr, status string, tags ...string) api.Member {
	m := api.Member{Name: name, Addr: net.ParseIP(addr), Port: 7946, Status: status, Tags: map[string]string{}}
	for _, tag := range tags {
		key, value, _ := strings.Cut(tag, "=")
		m.Tags[key] = value
	}
	return m
}

// webSpec selects all instances of the service web.
var webSpec = desired.Spec{Name: "web", Published: "web"}

// offering returns the member with these registered instances.
func offering(m api.Member, instances ...service.Instance) api.Member {
	m.Registered = instances
	return m
}

// summary writes a result on one line: "a=10.0.0.1:80/100 b=..+backup | left: c | rejected: d".
func summary(res desired.Result) string {
	var parts []string
	for _, s := range res.Servers {
		part := s.Name + "=" + s.HostPort()
		if s.Weight != 100 {
			part += fmt.Sprintf("/w%d", s.Weight)
		}
		if s.Backup {
			part += "+backup"
		}
		if s.Ask != instance.Wants {
			part += "+drain"
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, " ")
}

func TestEvaluate(t *testing.T) {
	t.Parallel()
	web := desired.Spec{Name: "web", Published: "web"}
	tests := []struct {
		name     string
		spec     desired.Spec
		members  []api.Member
		want     string
		left     string
		rejected []string // "member: part of the reason"
	}{
		{name: "role and port, in any order", spec: web, members: []api.Member{
			member("b", "10.0.0.2", "alive", "role=web", "port=80"), member("a", "10.0.0.1", "alive", "role=web", "port=81")},
			want: "a=10.0.0.1:81 b=10.0.0.2:80"},
		{name: "svc tag with weight and drain", spec: web, members: []api.Member{
			member("a", "10.0.0.1", "alive", "svc:web=80,w=50"), member("b", "fd00::2", "alive", "svc:web=80,drain"),
			member("c", "10.0.0.3", "alive", "svc:web=80,w=0"), member("d", "10.0.0.4", "alive", "svc:web=80,w=60000")},
			want: "a=10.0.0.1:80/w1 b=[fd00::2]:80/w1+drain c=10.0.0.3:80/w1+drain d=10.0.0.4:80/w256"},
		{name: "other services are not selected", spec: web, members: []api.Member{
			member("a", "10.0.0.1", "alive", "role=db", "port=80"), member("b", "10.0.0.2", "alive", "svc:webx=80")}},
		{name: "statuses", spec: web, members: []api.Member{
			member("a", "10.0.0.1", "alive", "svc:web=80"), member("b", "10.0.0.2", "failed", "svc:web=80"),
			member("c", "10.0.0.3", "leaving", "svc:web=80"), member("d", "10.0.0.4", "left", "svc:web=80"),
			member("e", "10.0.0.5", "none", "svc:web=80")},
			want: "a=10.0.0.1:80", left: "c d"},
		{name: "priorities", spec: web, members: []api.Member{
			member("a", "10.0.0.1", "alive", "svc:web=80,p=2"), member("b", "10.0.0.2", "alive", "svc:web=80,p=1"),
			member("c", "10.0.0.3", "alive", "svc:web=80,p=0,drain")},
			want: "a=10.0.0.1:80+backup b=10.0.0.2:80 c=10.0.0.3:80+drain"},
		{name: "tags alone", spec: desired.Spec{Name: "web", Port: 8080, Tags: []desired.Match{{Key: "dc", Exact: "a"},
			{Key: "tier", Pattern: regexp.MustCompile(`^(?:fr.*)$`)}}}, members: []api.Member{
			member("a", "10.0.0.1", "alive", "dc=a", "tier=front"), member("b", "10.0.0.2", "alive", "dc=a", "tier=xfront"),
			member("c", "10.0.0.3", "alive", "dc=b", "tier=front"), member("d", "10.0.0.4", "alive", "dc=a", "tier=front", "svc:web=9")},
			want: "a=10.0.0.1:8080 d=10.0.0.4:9"},
		{name: "endpoint tags", spec: desired.Spec{Name: "web", Published: "web", AddressTag: "lb_addr", PortTag: "http",
			WeightTag: "weight", DrainTags: map[string]string{"lb": "drain"}}, members: []api.Member{
			member("a", "10.0.0.1", "alive", "svc:web=80", "lb_addr=192.0.2.1", "http=8080", "weight=7"),
			member("b", "10.0.0.2", "alive", "svc:web=80", "lb=drain"), member("c", "10.0.0.3", "alive", "svc:web=80", "weight=0"),
			member("d", "10.0.0.4", "alive", "svc:web=80", "lb=up")},
			want: "a=192.0.2.1:8080/w7 b=10.0.0.2:80+drain c=10.0.0.3:80/w1+drain d=10.0.0.4:80"},
		{name: "unusable members", spec: desired.Spec{Name: "web", Published: "web", AddressTag: "lb_addr", PortTag: "http", WeightTag: "weight"},
			members: []api.Member{
				member("a;b", "10.0.0.1", "alive", "svc:web=80"),
				member("a\nb", "10.0.0.1", "alive", "svc:web=80"),
				member("-a", "10.0.0.1", "alive", "svc:web=80"),
				member(strings.Repeat("n", 129), "10.0.0.1", "alive", "svc:web=80"),
				member("", "10.0.0.1", "alive", "svc:web=80"),
				member("loop", "127.0.0.1", "alive", "svc:web=80"),
				member("multi", "224.0.0.1", "alive", "svc:web=80"),
				member("none", "0.0.0.0", "alive", "svc:web=80"),
				member("noaddr", "", "alive", "svc:web=80"),
				member("noport", "10.0.0.1", "alive", "role=web"),
				member("port0", "10.0.0.1", "alive", "svc:web=0"),
				member("portx", "10.0.0.1", "alive", "svc:web=80", "http=99999"),
				member("addrx", "10.0.0.1", "alive", "svc:web=80", "lb_addr=localhost"),
				member("weightx", "10.0.0.1", "alive", "svc:web=80", "weight=257"),
				member("zone", "10.0.0.1", "alive", "svc:web=80", "lb_addr=fe80::1%eth0"),
				member("twin1", "10.0.0.9", "alive", "svc:web=80"), member("twin2", "10.0.0.9", "alive", "svc:web=80"),
			},
			want: "twin1=10.0.0.9:80",
			rejected: []string{": no name", "-a: begin with", "a\nb: its name has", "a;b: its name has \";\"", "addrx: not an IP",
				"loop: allow_loopback", "multi: a multicast", strings.Repeat("n", 129) + ": limit is 128", "noaddr: 0 bytes", "none: is unspecified",
				"noport: publishes no port", "port0: from 1 to 65535", "portx: not a port", "twin2: member twin1 has the same", "weightx: not a weight", "zone: has a zone"}},
		{name: "a required tag must exist, even if it may be empty",
			spec:    desired.Spec{Name: "web", Port: 80, Tags: []desired.Match{{Key: "canary"}}},
			members: []api.Member{member("a", "10.0.0.1", "alive", "canary="), member("b", "10.0.0.2", "alive")},
			want:    "a=10.0.0.1:80"},
		{name: "a drain tag must exist, even if it may be empty",
			spec:    desired.Spec{Name: "web", Port: 80, DrainTags: map[string]string{"out": ""}},
			members: []api.Member{member("a", "10.0.0.1", "alive", "out="), member("b", "10.0.0.2", "alive")},
			want:    "a=10.0.0.1:80+drain b=10.0.0.2:80"},
		{name: "a tag without a key sets no address, port or weight", spec: web,
			members: []api.Member{member("a", "10.0.0.1", "alive", "svc:web=80", "=7")},
			want:    "a=10.0.0.1:80"},
		{name: "the limits of endpoint tags",
			spec: desired.Spec{Name: "web", Port: 80, AddressTag: "addr", PortTag: "http", WeightTag: "weight"},
			members: []api.Member{
				member("a", "10.0.0.1", "alive", "addr=::ffff:192.0.2.1", "http=65535", "weight=256"),
				member("b", "10.0.0.2", "alive", "http=0"),
				member("c", "10.0.0.3", "alive", "weight=much"),
				member("d", "10.0.0.4", "alive", "addr=255.255.255.255"),
			},
			want: "a=192.0.2.1:65535/w256", rejected: []string{"b", "c", "d"}},
		{name: "an operator drains a server or all servers of a member",
			spec: desired.Spec{Name: "web", Published: "web", Drained: map[string]bool{"a-1": true, "b": true}},
			members: []api.Member{
				offering(member("a", "10.0.0.1", "alive"), instances("1:81 2:82")...),
				offering(member("b", "10.0.0.2", "alive"), instances("1:81")...),
			},
			want: "a-1=10.0.0.1:81+drain a-2=10.0.0.1:82 b-1=10.0.0.2:81+drain"},
		{name: "the published name counts, not that of the block", spec: desired.Spec{Name: "front", Published: "web"},
			members: []api.Member{member("a", "10.0.0.1", "alive", "svc:front=81", "svc:web=80")},
			want:    "a=10.0.0.1:80"},
		{name: "a role in another case adds no other service", spec: web,
			members: []api.Member{member("a", "10.0.0.1", "alive", "role=WEB", "port=80", "svc:db=5432")},
			want:    "a=10.0.0.1:80"},
		{name: "invalid tags are reported only if they cost a live member its server", spec: web,
			members: []api.Member{
				member("a", "10.0.0.1", "alive", "svc:web=80", "svc:db=x"),
				member("b", "10.0.0.2", "alive", "svc:db=x"),
				member("c", "10.0.0.3", "alive", "role=Web", "port=x"),
				offering(member("d", "10.0.0.4", "failed", "svc:web=x"), service.Instance{ID: "db", Name: "db"}),
			},
			want: "a=10.0.0.1:80", rejected: []string{"c"}},
		{name: "invalid service tags do not matter if only tags select", spec: desired.Spec{Name: "web", Port: 80},
			members: []api.Member{member("a", "10.0.0.1", "alive", "svc:web=x")},
			want:    "a=10.0.0.1:80"},
		{name: "of two servers with one address, the better priority stays", spec: web,
			members: []api.Member{
				member("a", "10.0.0.1", "alive", "svc:web=80,p=1"), member("b", "10.0.0.1", "alive", "svc:web=80"),
			},
			want: "b=10.0.0.1:80", rejected: []string{"a"}},
		{name: "loopback if allowed", spec: desired.Spec{Name: "web", Published: "web", AllowLoopback: true},
			members: []api.Member{member("a", "127.0.0.2", "alive", "role=web", "port=80")}, want: "a=127.0.0.2:80"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			res := desired.Evaluate(tt.spec, tt.members)
			if got := summary(res); got != tt.want {
				t.Errorf("servers: got  %s\nwant %s", got, tt.want)
			}
			var left []string
			for name, ask := range res.Members {
				if ask == instance.Left {
					left = append(left, name)
				}
			}
			slices.Sort(left)
			if got := strings.Join(left, " "); got != tt.left {
				t.Errorf("left: got %q, want %q", got, tt.left)
			}
			if len(res.Rejected) != len(tt.rejected) {
				t.Fatalf("rejected: got %+v, want %q", res.Rejected, tt.rejected)
			}
			for i, r := range res.Rejected {
				name, part, _ := strings.Cut(tt.rejected[i], ": ")
				if r.Member != name || !strings.Contains(r.Reason, part) {
					t.Errorf("rejected %q: %s; want %q: %s", r.Member, r.Reason, name, part)
				}
			}
		})
	}
}

// web returns an instance: "ID:PORT*WEIGHT=STATUS", with the tag ID and the meta version = PORT.
func web(text string) service.Instance {
	text, status, _ := strings.Cut(text, "=")
	text, factor, _ := strings.Cut(text, "*")
	weight, _ := strconv.ParseUint(cmp.Or(factor, "100"), 10, 16)
	id, port, _ := strings.Cut(text, ":")
	n, _ := strconv.ParseUint(port, 10, 16)
	return service.Instance{ID: id, Name: "web", Port: uint16(n), Weight: uint16(weight), Status: service.Status(cmp.Or(status, "passing")),
		Tags: []string{id}, Meta: map[string]string{"version": port}}
}

// instances returns an instance for each word, see web.
func instances(text string) (list []service.Instance) {
	for _, word := range strings.Fields(text) {
		list = append(list, web(word))
	}
	return list
}

// TestInstances has services that the agents of members have registered.
func TestInstances(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name           string
		spec           desired.Spec
		a, ab          string // the instances of the members a and a-b
		want, rejected string
	}{
		{name: "names", a: "web:81 2:82", want: "a=10.0.0.1:81 a-2=10.0.0.1:82"},
		{name: "tags are ignored", a: "web:81", ab: "", want: "a=10.0.0.1:81"},
		{name: "statuses", a: "1:81=passing 2:82=warning 3:83=critical 4:84=maintenance 5:85", want: "a-1=10.0.0.1:81 a-2=10.0.0.1:82 a-3=10.0.0.1:83+drain a-4=10.0.0.1:84+drain a-5=10.0.0.1:85"},
		{name: "half are critical", a: "web:81=critical", ab: "web:82", want: "a=10.0.0.1:81+drain a-b=10.0.0.2:82"},
		{name: "most are critical", a: "1:81=critical 2:82=critical", ab: "1:81 web:82=maintenance", want: "a-1=10.0.0.1:81+drain a-2=10.0.0.1:82+drain a-b=10.0.0.2:82+drain a-b-1=10.0.0.2:81"},
		{name: "more than half are critical", a: "1:81=critical 2:82=critical", ab: "web:82", want: "a-1=10.0.0.1:81+drain a-2=10.0.0.1:82+drain a-b=10.0.0.2:82"},
		{name: "by tag", spec: desired.Spec{Filter: desired.Filter{Tags: []string{"v2"}}}, a: "v1:81 v2:82", ab: "web:81", want: "a-v2=10.0.0.1:82"},
		{name: "by meta", spec: desired.Spec{Filter: desired.Filter{Meta: map[string]string{"version": "81"}}}, a: "v1:81 v2:82", ab: "web:81", want: "a-b=10.0.0.2:81 a-v1=10.0.0.1:81"},
		{name: "the name of another member", a: "b:81 web:82", ab: "web:81", want: "a=10.0.0.1:82 a-b=10.0.0.2:81", rejected: "a-b: another member or instance has the name"},
		{name: "the name of another instance", a: "b-c:81", ab: "c:81", want: "a-b-c=10.0.0.1:81", rejected: "a-b-c: another member or instance has the name"},
		{name: "the name of a member without the service", a: "b:81", rejected: "a-b"},
		{name: "an ID with other characters", a: "x;y:81 web:82", want: "a=10.0.0.1:82 a-x_y-0eb2662caca5=10.0.0.1:81"},
		{name: "the longest ID without a hash", a: strings.Repeat("x", 126) + ":81",
			want: "a-" + strings.Repeat("x", 126) + "=10.0.0.1:81"},
		{name: "a long ID", a: strings.Repeat("x", 127) + ":81", want: "a-" + strings.Repeat("x", 113) + "-541941261e63=10.0.0.1:81"},
		{name: "high weights", a: "1:81*1000 2:82*100 3:83*1", want: "a-1=10.0.0.1:81/w256 a-2=10.0.0.1:82/w25 a-3=10.0.0.1:83/w1"},
		{name: "a critical instance does not set the scale", a: "1:81*60000=critical 2:82*200 3:83", want: "a-1=10.0.0.1:81/w256+drain a-2=10.0.0.1:82/w200 a-3=10.0.0.1:83"},
		{name: "the same port, one critical", a: "1:81=critical 2:81", want: "a-1=10.0.0.1:81+drain a-2=10.0.0.1:81"},
		{name: "the same port", a: "1:81 2:81", want: "a-1=10.0.0.1:81", rejected: "a-2: member a-1 has the same address and port"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			a, ab := member("a", "10.0.0.1", "alive", "role=web", "port=80"), member("a-b", "10.0.0.2", "alive")
			for _, text := range strings.Fields(tt.a) {
				a.Registered = append(a.Registered, web(text))
			}
			for _, text := range strings.Fields(tt.ab) {
				ab.Registered = append(ab.Registered, web(text))
			}
			tt.spec.Name, tt.spec.Published = "web", "web"
			res := desired.Evaluate(tt.spec, []api.Member{a, ab})
			if got := summary(res); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			rejected := ""
			for _, r := range res.Rejected {
				rejected += r.Member + ": " + r.Reason
			}
			name, part, _ := strings.Cut(tt.rejected, ": ")
			if (rejected == "") != (tt.rejected == "") || !strings.Contains(rejected, name) || !strings.Contains(rejected, part) {
				t.Errorf("rejected: got %q, want %q", rejected, tt.rejected)
			}
		})
	}
}

// TestNode: the agent's own member is returned without unsafe texts. If its name is not valid in
// files, there is no result.
func TestNode(t *testing.T) {
	t.Parallel()
	members := []api.Member{
		{Name: "lb-1", Addr: net.ParseIP("10.0.0.9"), Status: "leaving", Tags: map[string]string{"zone": "eu", "evil": "a;b"}},
		{Name: "l b", Addr: net.ParseIP("10.0.0.8"), Status: "alive"},
		{Name: "odd", Addr: net.IP{1, 2}, Status: "alive"},
	}
	want := pool.Node{Name: "lb-1", Addr: netip.MustParseAddr("10.0.0.9"), Tags: map[string]string{"zone": "eu"}}
	if got := desired.Node(members, "lb-1"); !got.Equal(want) || got.Zone() != "eu" {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := desired.Node(members, "odd"); got.Name != "odd" || got.Addr.IsValid() {
		t.Errorf("without an address: %+v", got)
	}
	for _, name := range []string{"", "lb-2", "l b"} {
		if got := desired.Node(members, name); !got.Equal(pool.Node{}) {
			t.Errorf("%q is %+v", name, got)
		}
	}
}

func TestIPv4InIPv6Form(t *testing.T) {
	t.Parallel()
	m := member("a", "10.0.0.1", "alive", "svc:web=80")
	m.Addr = m.Addr.To16()
	res := desired.Evaluate(desired.Spec{Name: "web", Published: "web"}, []api.Member{m})
	if got := res.Servers[0].Addr; got != netip.MustParseAddr("10.0.0.1") {
		t.Errorf("got %v", got)
	}
}

// TestOrderDoesNotMatter: the same members give the same result, in whatever order they come.
func TestOrderDoesNotMatter(t *testing.T) {
	t.Parallel()
	members := []api.Member{member("a", "10.0.0.1", "alive", "svc:web=80"), member("b", "10.0.0.1", "alive", "svc:web=80"),
		member("c", "10.0.0.3", "left", "svc:web=80"), member("d", "10.0.0.4", "alive", "svc:web=80,p=1")}
	want := desired.Evaluate(desired.Spec{Name: "web", Published: "web"}, members)
	random := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		random.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
		if got := desired.Evaluate(desired.Spec{Name: "web", Published: "web"}, members); !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	}
}

func FuzzEvaluate(f *testing.F) {
	f.Add("web-1", []byte{10, 0, 0, 1}, "svc:web", "80,w=5", "web")
	f.Add("evil;set server web/a state maint", []byte{127, 0, 0, 1}, "role", "web", "")
	f.Fuzz(func(t *testing.T, name string, addr []byte, key, value, role string) {
		m := api.Member{Name: name, Addr: addr, Status: "alive", Tags: map[string]string{key: value, "role": role, "port": "80"}}
		spec := desired.Spec{Name: "web", Published: "web", AddressTag: "a", PortTag: "p", WeightTag: "w"}
		for _, s := range desired.Evaluate(spec, []api.Member{m}).Servers {
			if s.Port == 0 || !s.Addr.IsValid() || s.Weight < 1 || s.Weight > pool.MaxWeight {
				t.Errorf("unusable server %+v", s)
			}
			for k, v := range s.Tags {
				if strings.ContainsAny(k+v+s.Name, " \t\r\n;{}'\"#\\$`") {
					t.Errorf("a separator came through: %q %q %q", s.Name, k, v)
				}
			}
		}
	})
}

// TestDNSLabels: members whose names differ in case only have different names in DNS, whether they
// serve or not.
func TestDNSLabels(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		other api.Member
		want  string
	}{
		{member("web-1", "10.0.0.2", "alive", "svc:web=80"), "_x57eb-1"},
		{member("web-1", "10.0.0.2", "failed"), "_x57eb-1"},
		{member("web-1", "10.0.0.2", "left"), "web-1"},
		{member("web-2", "10.0.0.2", "alive"), "web-1"},
		{member("WEB-1", "10.0.0.2", "alive"), "_x57eb-1"},
		{member("WEB-1", "10.0.0.2", "left"), "web-1"},
	} {
		res := desired.Evaluate(desired.Spec{Name: "web", Published: "web"}, []api.Member{member("Web-1", "10.0.0.1", "alive", "svc:web=80"), tt.other})
		if got, _ := res.Server("Web-1"); got.DNSLabel != tt.want {
			t.Errorf("beside %s, which is %s: got %q, want %q", tt.other.Name, tt.other.Status, got.DNSLabel, tt.want)
		}
	}
}

// TestNamesThatDNSLists: load balancers use instances with long names, and roles in any case.
func TestNamesThatDNSLists(t *testing.T) {
	t.Parallel()
	spec := desired.Spec{Name: "web", Published: "web"}
	got := summary(desired.Evaluate(spec, []api.Member{
		member("a", "10.0.0.1", "alive", "role=WEB", "port=80"),
		member("b", "10.0.0.2", "alive", "role=WEB", "port=80", "svc:web=81"),
	}))
	if want := "a=10.0.0.1:80 b=10.0.0.2:81"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	long := member(strings.Repeat("m", 128), "10.0.0.3", "alive")
	bad := member(strings.Repeat("m", 127)+"\n", "10.0.0.4", "alive")
	for n, id := range []string{"web1", "web2"} {
		long.Registered = append(long.Registered, service.Instance{ID: id, Name: "web", Port: uint16(80 + n), Weight: 100, Status: service.Passing})
	}
	bad.Registered = long.Registered
	res := desired.Evaluate(spec, []api.Member{long, bad})
	if len(res.Servers) != 2 || len(res.Rejected) != 2 {
		t.Fatalf("got %s, rejected %v", summary(res), res.Rejected)
	}
	names := desired.ServerNames(spec, long, []string{"web1", "web2"})
	for _, s := range res.Servers {
		if len(s.Name) > 128 || s.Member != long.Name || !slices.Contains(names, s.Name) {
			t.Errorf("server %s of member %s; updates use %v", s.Name, s.Member, names)
		}
	}
}

// Adapters and templates get only Server, so any ID or meta that agents accept stays text in their files.
func TestIDsAndMetaStayText(t *testing.T) {
	t.Parallel()
	m := member("a", "10.0.0.1", api.StatusAlive)
	ids := []string{"web@1", "web/1", "web_1", "web #1", "x backup", "x; } server {", `x"\$HOME'`, "[x]: *y", "订单", strings.Repeat("订", 66)}
	for n, id := range ids {
		m.Registered = append(m.Registered, service.Instance{
			ID: id, Name: "web", Port: uint16(80 + n), Weight: 100, Status: service.Passing, Meta: map[string]string{"a": "x\tbackup", "b": "x\u00a0y"},
		})
	}
	res := desired.Evaluate(desired.Spec{Name: "web", Published: "web"}, []api.Member{m})
	if len(res.Servers) != len(ids) {
		t.Errorf("got %s; rejected: %v", summary(res), res.Rejected)
	}
	for _, s := range res.Servers {
		if !regexp.MustCompile(`^a-(web_1|[\w:]+-[0-9a-f]{12})$`).MatchString(s.Name) || len(s.Meta) > 0 {
			t.Errorf("got the server %q with meta %q", s.Name, s.Meta)
		}
	}
}

func TestAddressOfAFailedMemberIsTaken(t *testing.T) {
	t.Parallel()
	old := member("old", "10.0.0.1", api.StatusFailed, "svc:web=80")
	for tag, want := range map[string]instance.Ask{"svc:admin=80": instance.Critical, "svc:web=80": ""} {
		members := []api.Member{member("new", "10.0.0.1", api.StatusAlive, tag), old}
		if got := desired.Evaluate(desired.Spec{Name: "web", Published: "web"}, members).Unfit["old"]; got != want {
			t.Errorf("the new member has %s: got %q, want %q", tag, got, want)
		}
	}
}

// The server of a failed member is replaced only if a live agent has its gossip address and port,
// and the instance has no address of its own.
func TestWhichServersAreReplaced(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		edit func(old, successor *api.Member)
		want []string
	}{
		"another agent has the address": {func(_, _ *api.Member) {}, []string{"old"}},
		"the old member is held":        {func(old, _ *api.Member) { old.Held = true }, []string{"old"}},
		"the old member has left":       {edit: func(old, _ *api.Member) { old.Status = api.StatusLeft }},
		"the old node is external":      {edit: func(old, _ *api.Member) { old.External = true }},
		"the instance is elsewhere":     {edit: func(old, _ *api.Member) { old.Registered[0].Address = "10.0.0.9" }},
		"the new member has failed":     {edit: func(_, m *api.Member) { m.Status = api.StatusFailed }},
		"the new node is external":      {edit: func(_, m *api.Member) { m.External = true }},
		"two agents share a host":       {edit: func(_, m *api.Member) { m.Port++ }},
	} {
		old := offering(member("old", "10.0.0.1", api.StatusFailed), web("web:80"))
		successor := member("new", "10.0.0.1", api.StatusAlive)
		tt.edit(&old, &successor)

		res := desired.Evaluate(webSpec, []api.Member{successor, old})
		if !slices.Equal(res.Replaced, tt.want) || len(res.Unfit) != len(tt.want) || len(res.Servers) > 0 {
			t.Errorf("%s: replaced %v, unfit %v, servers %q", name, res.Replaced, res.Unfit, summary(res))
		}
	}
}

func TestWhatAMissingServerMeans(t *testing.T) {
	t.Parallel()
	res := desired.Evaluate(webSpec, []api.Member{
		member("a", "10.0.0.1", api.StatusAlive),
		member("b", "10.0.0.2", api.StatusFailed),
		member("c", "10.0.0.3", api.StatusLeaving),
		member("d", "10.0.0.4", "none"),
	})

	want := map[string]instance.Ask{
		"a": instance.Withdrew, "b": instance.Failed, "c": instance.Left, "d": instance.Failed,
	}
	if !maps.Equal(res.Members, want) || res.Alive != 1 {
		t.Errorf("got %v with %d alive, want %v with 1", res.Members, res.Alive, want)
	}
}

// Package decide holds all removals while a changed selection finds no instance.
func TestSelectionChangesWithEachSelectingSetting(t *testing.T) {
	t.Parallel()
	seen := map[string]desired.Spec{}
	for _, spec := range []desired.Spec{
		{},
		{Published: "web"},
		{Filter: desired.Filter{Tags: []string{"v2"}}},
		{Filter: desired.Filter{Meta: map[string]string{"version": "2"}}},
		{AddressTag: "tag"},
		{PortTag: "tag"},
		{Port: 80},
		{AllowLoopback: true},
		{Tags: []desired.Match{{Key: "dc"}}},
		{Tags: []desired.Match{{Key: "rack"}}},
		{Tags: []desired.Match{{Key: "dc", Exact: "eu"}}},
		{Tags: []desired.Match{{Key: "dc", Pattern: regexp.MustCompile("eu")}}},
	} {
		if other, same := seen[spec.Selection()]; same {
			t.Errorf("%+v has the selection of %+v", spec, other)
		}
		seen[spec.Selection()] = spec
	}

	other := desired.Spec{WeightTag: "weight", Drained: map[string]bool{"a": true}}
	if other.Selection() != (desired.Spec{}).Selection() {
		t.Error("weights or drains change the selection")
	}
}

// An update waits only for the load balancers that select its instance.
func TestPartDescribesTheSelection(t *testing.T) {
	t.Parallel()
	filter := desired.Filter{Tags: []string{"v2"}, Meta: map[string]string{"version": "2"}}
	tags := []desired.Match{{Key: "dc", Exact: "eu"}, {Key: "tier", Pattern: regexp.MustCompile("fr.*")}}

	got, _ := desired.Spec{Filter: filter, Tags: tags}.Part("web")
	want := api.BalancerPart{
		Service: "web", Tags: filter.Tags, Meta: filter.Meta,
		MemberTags:     map[string]string{"dc": "eu"},
		MemberPatterns: map[string]string{"tier": "fr.*"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}

	for _, tt := range []struct {
		spec    desired.Spec
		partial bool
	}{
		{webSpec, false},
		{desired.Spec{Tags: tags}, true},
		{desired.Spec{Filter: desired.Filter{Tags: filter.Tags}}, true},
		{desired.Spec{Filter: desired.Filter{Meta: filter.Meta}}, true},
	} {
		if _, partial := tt.spec.Part("web"); partial != tt.partial {
			t.Errorf("%+v: partial is %t", tt.spec, partial)
		}
	}
}

func TestServersOfOneMember(t *testing.T) {
	t.Parallel()
	m := offering(member("a", "10.0.0.1", api.StatusFailed), instances("web:81 2:82 3:0")...)

	if got := desired.ServerNames(webSpec, m, []string{"2", "unknown"}); !slices.Equal(got, []string{"a-2"}) {
		t.Errorf("names: got %q", got)
	}

	ids := map[string]string{"a": "web", "a-2": "2", "a-3": "3"}
	if got := desired.InstanceIDs(webSpec, m); !maps.Equal(got, ids) {
		t.Errorf("IDs: got %v, want %v", got, ids)
	}

	for server, want := range map[string]netip.AddrPort{
		"a":   netip.MustParseAddrPort("10.0.0.1:81"),
		"a-2": netip.MustParseAddrPort("10.0.0.1:82"),
		"a-3": {}, // it has no port
		"b":   {},
	} {
		if got := desired.AddressOf(webSpec, m, server); got != want {
			t.Errorf("address of %s: got %v, want %v", server, got, want)
		}
	}
}

// The DNS name of the member would lead past a server that has another address.
func TestInstanceWithItsOwnAddress(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		address     string
		resolved    []string
		want, label string
	}{
		{"10.0.0.1", nil, "a=10.0.0.1:80", "a"},
		{"::ffff:10.0.0.9", nil, "a=10.0.0.9:80", ""},
		{"db.example", []string{"10.0.0.8", "10.0.0.9"}, "a=10.0.0.8:80", ""},
		{"db.example", nil, "", ""},
	} {
		i := web("web:80")
		i.Address, i.Resolved = tt.address, tt.resolved

		res := desired.Evaluate(webSpec, []api.Member{offering(member("a", "10.0.0.1", "alive"), i)})
		if s, _ := res.Server("a"); summary(res) != tt.want || s.DNSLabel != tt.label {
			t.Errorf("%+v: got %q with the label %q", tt, summary(res), s.DNSLabel)
		}
	}
}

// All services read the same list of members.
func TestEvaluateDoesNotReorderItsArgument(t *testing.T) {
	t.Parallel()
	members := []api.Member{member("b", "10.0.0.2", "alive"), member("a", "10.0.0.1", "alive")}

	desired.Evaluate(webSpec, members)
	if members[0].Name != "b" {
		t.Errorf("got %+v", members)
	}
}
