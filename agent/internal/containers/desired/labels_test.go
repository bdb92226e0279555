package desired

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

var (
	member  = netip.MustParseAddr("10.0.0.1")
	member6 = netip.MustParseAddr("fd00::1")
)

// pairs reads "KEY=VALUE;KEY=VALUE", and puts SERVICE_ before each key that begins with a capital or a digit.
func pairs(text string) map[string]string {
	labels := map[string]string{}
	for pair := range strings.SplitSeq(text, ";") {
		if key, value, found := strings.Cut(pair, "="); found {
			if key[0] < 'a' {
				key = labelPrefix + key
			}
			labels[key] = value
		}
	}
	return labels
}

// running returns a container. ports has words such as 80/tcp=0.0.0.0:32768, or is "host".
func running(name, labels, ports string) *Container {
	c := &Container{ID: name, Name: "/" + name, Process: "7:7:boot"}
	c.State.Status = "running"
	c.State.Pid = 7
	c.Config.Labels = pairs(labels)
	c.NetworkSettings.Ports = map[string][]Binding{"7/tcp": nil} // only exposed
	c.HostConfig.PortBindings = map[string][]Binding{}
	for word := range strings.FieldsSeq(ports) {
		port, target, published := strings.Cut(word, "=")
		if !published {
			c.HostConfig.NetworkMode = word
			continue
		}
		at := strings.LastIndexByte(target, ':')
		c.NetworkSettings.Ports[port] = append(c.NetworkSettings.Ports[port], Binding{target[:at], target[at+1:]})
		c.HostConfig.PortBindings[port] = []Binding{{}}
	}
	return c
}

// describe returns the instances as the agent reads their definitions.
func describe(t *testing.T, offer Offer) string {
	t.Helper()
	if len(offer.Instances) == 0 {
		return "skipped: " + offer.Skipped
	}

	var lines []string
	for _, i := range offer.Instances {
		var object map[string]any
		if err := json.Unmarshal([]byte(i.Definition), &object); err != nil {
			t.Fatal(err)
		}
		s, err := definition.ServiceFromObject(object, true)
		if err != nil || !s.HasProcess() || s.HasScript() || s.Checks[0].ID != definition.ContainerCheckID(s.ID) {
			t.Fatalf("%s: %v", i.Definition, err)
		}

		words := []string{strings.TrimPrefix(s.ID, "docker:c:"), s.Name, fmt.Sprintf("%s:%d", s.Address, s.Port)}
		if len(s.Tags) > 0 {
			words = append(words, fmt.Sprintf("%q", s.Tags))
		}
		for _, key := range slices.Sorted(maps.Keys(s.Meta)) {
			if key != definition.ProcessMeta && key != service.MetaDynamicPort {
				words = append(words, key+"="+s.Meta[key])
			}
		}
		for _, c := range s.Checks[1:] {
			words = append(words, fmt.Sprint(c.Type, " ", c.TCP+c.HTTP+c.GRPC, " ", c.Interval, "/", c.Timeout))
		}
		if i.Refused != "" {
			words = append(words, "! "+i.Refused)
		}
		lines = append(lines, strings.Join(words, " "))
	}
	return strings.Join(lines, " | ")
}

const (
	onePort  = "80/tcp=0.0.0.0:3000 80/tcp=:::3006"
	twoPorts = onePort + " 90/tcp=0.0.0.0:4000"
)

func TestLabels(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ labels, ports, want string }{
		"a name":       {"NAME=shop", onePort, "80 shop :3000 tcp 3000 2s/10s"},
		"no labels":    {"other=x", onePort, "skipped: it has no label SERVICE_NAME"},
		"no name":      {"TAGS=a;NAME=", onePort, "skipped: it has no label SERVICE_NAME"},
		"compose run":  {"NAME=shop;com.docker.compose.oneoff=True", onePort, "skipped: it is from 'docker compose run'"},
		"ignored":      {"NAME=shop;IGNORE=yes", onePort, "skipped: it has the label SERVICE_IGNORE"},
		"ignored port": {"NAME=shop;90_IGNORE=1", twoPorts, "80 shop :3000 tcp 3000 2s/10s"},
		"all but one":  {"NAME=shop;IGNORE=1;90_IGNORE=", twoPorts, "90 shop :4000 tcp 4000 2s/10s"},
		"two ports":    {"NAME=shop", twoPorts, "80 shop-80 :3000 tcp 3000 2s/10s | 90 shop-90 :4000 tcp 4000 2s/10s"},
		"two names":    {"NAME=shop;90_NAME=admin", twoPorts, "80 shop :3000 tcp 3000 2s/10s | 90 admin :4000 tcp 4000 2s/10s"},
		"one of two":   {"80_NAME=shop", twoPorts, "80 shop :3000 tcp 3000 2s/10s"},
		"beside UDP":   {"NAME=dns", "53/tcp=0.0.0.0:53 53/udp=0.0.0.0:53", "53 dns :53 tcp 53 2s/10s"},

		"tags": {`NAME=shop;TAGS=route=shop.example.com/api, a\,b,,urlprefix-/x y`, onePort,
			`80 shop :3000 ["route=shop.example.com/api" "a,b" "urlprefix-/x y"] tcp 3000 2s/10s`},
		"the route of a port": {"NAME=s;80_TAGS=route=a;TAGS=v2", twoPorts,
			`80 s-80 :3000 ["route=a"] tcp 3000 2s/10s | 90 s-90 :4000 ["v2"] tcp 4000 2s/10s`},
		"a route beside an ignored port": {"NAME=s;TAGS=route=a;90_IGNORE=1", twoPorts, `80 s :3000 ["route=a"] tcp 3000 2s/10s`},
		"skipped keys":                   {"NAME=shop;ID=x;80_CHECK_INITIAL_STATUS=passing;CHECK_DEREGISTER_AFTER=1m", onePort, "80 shop :3000 tcp 3000 2s/10s"},
		"meta with a digit":              {"NAME=shop;2FA_MODE=on;WEIGHT=5", onePort, "80 shop :3000 2fa_mode=on weight=5 tcp 3000 2s/10s"},
		"an ignored range":               {"IGNORE=1;80-90_NAME=shop", twoPorts, "skipped: it has no label SERVICE_NAME"},
		"meta":                           {"NAME=shop;Region=EU;80_TIER=1;TIER=2", onePort, "80 shop :3000 region=EU tier=1 tcp 3000 2s/10s"},
		"a preferred zone":               {"NAME=shop;GOSSIP-PREFER-ZONE=2", onePort, "80 shop :3000 gossip-prefer-zone=2 tcp 3000 2s/10s"},

		"HTTP":  {"NAME=shop;CHECK_HTTP=/up?a=1;CHECK_INTERVAL=5s;CHECK_TIMEOUT=1s", onePort, "80 shop :3000 http /up?a=1 5s/1s"},
		"HTTPS": {"NAME=shop;CHECK_HTTPS=/up", onePort, "80 shop :3000 http https://10.0.0.1:3000/up 2s/10s"},
		"gRPC":  {"NAME=shop;CHECK_GRPC=true", onePort, "80 shop :3000 grpc 10.0.0.1:3000 2s/10s"},
		"the check of a port wins": {"NAME=s;CHECK_HTTP=/up;90_CHECK_TCP=true", twoPorts,
			"80 s-80 :3000 http /up 2s/10s | 90 s-90 :4000 tcp 4000 2s/10s"},

		"host networking":    {"8080_NAME=shop", "host", "8080 shop :8080 tcp 8080 2s/10s"},
		"-p is void there":   {"NAME=shop;8080_CHECK_HTTP=/", "host " + twoPorts, "8080 shop :8080 http / 2s/10s"},
		"another address":    {"NAME=shop", "80/tcp=127.0.0.1:1 80/tcp=10.9.9.9:2", "80 shop 10.9.9.9:2 tcp 2 2s/10s"},
		"the member's":       {"NAME=shop", "80/tcp=10.0.0.0:1 80/tcp=10.0.0.1:2", "80 shop :2 tcp 2 2s/10s"},
		"only loopback":      {"NAME=shop", "80/tcp=127.0.0.1:1", "80 shop 127.0.0.1:1 tcp 1 2s/10s"},
		"Podman's addresses": {"NAME=shop", "80/tcp=:1", "80 shop :1 tcp 1 2s/10s"},
	} {
		if got := describe(t, Read(running("c", tt.labels, tt.ports), member, nil)); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, tt.want)
		}
	}
}

func TestOnlyPortsThatDockerChoosesAreDynamic(t *testing.T) {
	t.Parallel()
	for asked, want := range map[string]bool{"": true, "0": true, "3000-3010": true, "3000": false, "host": false} {
		c := running("c", "80_NAME=shop", onePort)
		c.HostConfig.PortBindings["80/tcp"] = []Binding{{HostPort: asked}}
		if asked == "host" {
			c.HostConfig.NetworkMode = asked
		}
		i := service.Instance{Meta: Read(c, member, nil).Instances[0].Meta}
		if i.HasDynamicPort() != want {
			t.Errorf("%q: got the meta %v", asked, i.Meta)
		}
	}
}

func TestIgnoredSettings(t *testing.T) {
	t.Parallel()
	c := running("c", "NAME=shop;CHECK_HTTP=/up", onePort)
	if got := c.Ignored(); got != "" {
		t.Errorf("got %q", got)
	}

	c.Config.Labels = pairs("NAME=shop;CHECK_HTTP=/up;REGION=eu;80_ID=x")
	c.ImageLabels = pairs("NAME=db;CHECK_HTTP=/up;REGION=eu;other=x")
	if err := json.Unmarshal([]byte(`{"Config": {"Env": ["PATH=/bin", "SERVICE_TAGS=secret"]}}`), c); err != nil {
		t.Fatal(err)
	}
	want := "variables do not count: SERVICE_TAGS; labels that equal the image's do not count: SERVICE_REGION; " +
		"these labels have no effect: SERVICE_80_ID"
	if got := c.Ignored(); got != want || strings.Contains(fmt.Sprint(c), "secret") {
		t.Errorf("got %q for %v", got, c)
	}
}

func TestPortThatTheImageHidesIsExplained(t *testing.T) {
	t.Parallel()
	for own, want := range map[string]string{
		"NAME=shop":               "labels of the image hide ports: SERVICE_90_IGNORE",
		"NAME=shop;90_NAME=stats": "",
		"NAME=shop;90_IGNORE=own": "",
		"80_NAME=shop":            "",
	} {
		c := withImage(running("c", own, twoPorts), "90_IGNORE=1;99_IGNORE=1")
		c.Offer = Read(c, member, nil)
		if got := c.Ignored(); got != want {
			t.Errorf("%s: got %q, want %q", own, got, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	var manyKeys strings.Builder
	for n := range 64 {
		fmt.Fprintf(&manyKeys, ";K%d=v", n)
	}
	const refused = "80 shop :3000 ! the label SERVICE_"
	for _, tt := range []struct{ labels, ports, want string }{
		{"CHECK_SCRIPT=curl -u secret", onePort, refused + "CHECK_SCRIPT is refused: use only CHECK_HTTP"},
		{"80_CHECK_CMD=secret", onePort, refused + "80_CHECK_CMD is refused: use only"},
		{"CHECK_TTL=30s", onePort, refused + "CHECK_TTL is refused"},
		{"80-90_IGNORE=1", onePort, "80 shop :0 ! the label SERVICE_80-90_IGNORE is refused: a label is for one port"},
		{"NAME=;30000-30002_NAME=game", onePort, "0 invalid-container-label :0 ! the label SERVICE_30000-30002_NAME is refused"},
		{"NAME=;80,90_NAME=game", onePort, "0 invalid-container-label :0 ! the label SERVICE_80,90_NAME is refused"},
		{"CHECK_HTTP=http://user:secret@db/", onePort, refused + "CHECK_HTTP is refused: expected a path"},
		{"CHECK_HTTPS=@db/secret", onePort, refused + "CHECK_HTTPS is refused: expected a path"},
		{"CHECK_TCP=db:5432", onePort, refused + "CHECK_TCP is refused: expected true"},
		{"CHECK_GRPC=false", onePort, refused + "CHECK_GRPC is refused: expected true"},
		{"CHECK_HTTP=/;CHECK_TCP=true", onePort, refused + "CHECK_HTTP is refused: a port has one check"},
		{"CHECK_INTERVAL=5", onePort, refused + "CHECK_INTERVAL is refused: expected a time"},
		{"CHECK_TIMEOUT=-1s", onePort, refused + "CHECK_TIMEOUT is refused: expected a time"},
		{"GOSSIP-PROCESS=1:1:boot", onePort, refused + "GOSSIP-PROCESS is refused: of gossip's own keys"},
		{"GOSSIP_PREFER_ZONE=1", onePort, refused + "GOSSIP_PREFER_ZONE is refused: of gossip's own keys"},
		{"GOSSIP-PREFER-ZONE=a", onePort, "80 shop :3000 ! the labels are not valid: "},
		{"A.B=1;TAGS=route=shop", onePort, refused + `A.B is refused: key "a.b" must be`},
		{"TAGS=a\nb", onePort, refused + "TAGS is refused: tag 1:"},
		{manyKeys.String(), onePort, "80 shop :3000 ! the labels are not valid:"},
		{"TAGS=" + strings.Repeat("x", 1<<20), onePort, "80 shop :3000 ! the labels are not valid: together"},
		{"NAME=my shop", onePort, `80 invalid-container-label :0 ! the label SERVICE_NAME is refused: "my shop" contains ' '`},

		{"", "", "0 shop :0 ! the container publishes no TCP port"},
		{"", "53/udp=0.0.0.0:53", "0 shop :0 ! the container publishes no TCP port"},
		{"", "host", "0 shop :0 ! with host networking, a label must name the port"},
		{"70000_TAGS=a", "host", `70000 shop :0 ! "70000" is not a port`},
		{"3000_CHECK_HTTP=/", onePort, "3000 shop :0 ! the container does not publish its TCP port 3000"},
		{"", "80/tcp=:::3006", "80 shop :0 ! the port 80 is not published for the IP version of this member"},
	} {
		got := describe(t, Read(running("c", "NAME=shop;"+tt.labels, tt.ports), member, nil))
		if !strings.HasPrefix(got, tt.want) || strings.Contains(got, "secret") {
			t.Errorf("%.99s:\n got %s\nwant %s", tt.labels, got, tt.want)
		}
	}

	long := running(strings.Repeat("c", 200), "NAME=shop", onePort)
	if got := describe(t, Read(long, member, nil)); !strings.HasPrefix(got, "skipped: its name is too long") {
		t.Errorf("a long name: got %s", got)
	}
}

func TestRefusalHarmsNoOtherPort(t *testing.T) {
	t.Parallel()
	got := describe(t, Read(running("c", "80_NAME=shop;90_NAME=admin;90_CHECK_TTL=1s", twoPorts), member, nil))
	if want := "80 shop :3000 tcp 3000 2s/10s | 90 admin :4000 ! "; !strings.HasPrefix(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestMemberWithIPv6(t *testing.T) {
	t.Parallel()
	for ports, want := range map[string]string{
		onePort:                "80 shop :3006 http https://[fd00::1]:3006/ 2s/10s",
		"80/tcp=fd00::2:1":     "80 shop fd00::2:1 http https://[fd00::2]:1/ 2s/10s",
		"80/tcp=10.0.0.1:3000": "80 shop 10.0.0.1:3000 http https://10.0.0.1:3000/ 2s/10s",
		"80/tcp=0.0.0.0:3000":  "80 shop :0 ! the port 80 is not published for the IP version of this member, fd00::1",
	} {
		if got := describe(t, Read(running("c", "NAME=shop;CHECK_HTTPS=/", ports), member6, nil)); got != want {
			t.Errorf("%s:\n got %s\nwant %s", ports, got, want)
		}
	}
}

// withImage gives a container the labels of an image, as Docker does.
func withImage(c *Container, labels string) *Container {
	c.ImageLabels = pairs(labels)
	all := pairs(labels)
	maps.Copy(all, c.Config.Labels)
	c.Config.Labels = all
	return c
}

func TestLabelsOfTheImage(t *testing.T) {
	t.Parallel()
	const tcp = "80 shop :3000 tcp 3000 2s/10s"
	for name, tt := range map[string]struct{ image, own, ports, want string }{
		"a name":             {"NAME=db;80_NAME=db;CHECK_HTTP=/", "", onePort, "skipped: it has no label SERVICE_NAME of its own"},
		"tags and meta":      {"NAME=db;TAGS=primary;80_TAGS=route=a;REGION=eu", "NAME=shop", onePort, tcp},
		"what is refused":    {"CHECK_SCRIPT=true;80-90_NAME=db", "NAME=shop", onePort, tcp},
		"IGNORE for all":     {"IGNORE=1", "NAME=shop", onePort, tcp},
		"a check":            {"CHECK_HTTP=/up;80_CHECK_INTERVAL=5s", "NAME=shop", onePort, "80 shop :3000 http /up 5s/10s"},
		"the user's, too":    {"CHECK_HTTP=/up", "NAME=shop;CHECK_HTTP=/up", onePort, "80 shop :3000 http /up 2s/10s"},
		"the user's kind":    {"80_CHECK_HTTP=/up", "NAME=shop;CHECK_TCP=true", onePort, tcp},
		"the user's path":    {"80_CHECK_HTTP=/up", "NAME=shop;CHECK_HTTP=/ok", onePort, "80 shop :3000 http /ok 2s/10s"},
		"an emptied check":   {"CHECK_HTTP=/up", "NAME=shop;CHECK_HTTP=", onePort, tcp},
		"an ignored port":    {"90_IGNORE=1", "NAME=shop", twoPorts, tcp},
		"an unset variable":  {"90_IGNORE=1", "NAME=shop;IGNORE=", twoPorts, tcp},
		"the user wants it":  {"90_IGNORE=1", "90_NAME=shop;90_IGNORE=", twoPorts, "90 shop :4000 tcp 4000 2s/10s"},
		"the user names it":  {"90_IGNORE=1", "90_NAME=stats", twoPorts, "90 stats :4000 tcp 4000 2s/10s"},
		"the user tags it":   {"90_IGNORE=1", "NAME=shop;80_IGNORE=1;90_TAGS=a", twoPorts, `90 shop :4000 ["a"] tcp 4000 2s/10s`},
		"an empty label":     {"90_IGNORE=1", "NAME=shop;90_TAGS=", twoPorts, tcp},
		"the user hides all": {"90_IGNORE=1", "90_NAME=stats;IGNORE=1", twoPorts, "skipped: it has the label SERVICE_IGNORE"},
		"a closed port":      {"90_CHECK_HTTP=/up", "NAME=shop", onePort, tcp},
		"host networking":    {"22_CHECK_TCP=true", "NAME=shop;80_TAGS=", "host", "80 shop :80 tcp 80 2s/10s"},
	} {
		c := withImage(running("c", tt.own, tt.ports), tt.image)
		if got := describe(t, Read(c, member, nil)); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, tt.want)
		}
	}
}

// Of two services with one route, a load balancer takes the first, which may be the admin port.
func TestRouteForAllPortsNeedsOneInstance(t *testing.T) {
	t.Parallel()
	for labels, want := range map[string][]string{
		"NAME=shop;TAGS=v2,route=a":              {"SERVICE_80_TAGS", "SERVICE_90_TAGS"},
		"NAME=shop;TAGS=urlprefix-/":             {"SERVICE_80_TAGS", "SERVICE_90_TAGS"},
		"80_NAME=shop;90_NAME=shop;TAGS=route=a": {"SERVICE_80_TAGS", "SERVICE_90_TAGS"},
		"NAME=shop;TAGS=route=a;80_TAGS=v2":      {"", "SERVICE_90_TAGS"},
	} {
		for n, i := range Read(running("c", labels, twoPorts), member, nil).Instances {
			if (i.Refused == "") != (want[n] == "") || !strings.Contains(i.Refused, want[n]) || strings.Contains(i.Definition, "route=") {
				t.Errorf("%s: got %q for %s", labels, i.Refused, i.Definition)
			}
		}
	}

	// A label for a port that is not published is refused alone.
	got := describe(t, Read(running("c", "NAME=shop;TAGS=route=a;99_CHECK_HTTP=/", onePort), member, nil))
	if want := `80 shop :3000 ["route=a"] tcp 3000 2s/10s | 99 shop :0 ! the container does not publish`; !strings.HasPrefix(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLimitOfInstances(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		labels           string
		ports, instances int
		refused          bool
	}{
		{"NAME=game", 256, 256, false},
		{"NAME=game", 257, 1, true},
		{"NAME=game;1000_IGNORE=1", 257, 256, false},
		{"1000_NAME=game", 1000, 1, false},
	} {
		var ports strings.Builder
		for n := range tt.ports {
			fmt.Fprintf(&ports, "%d/tcp=0.0.0.0:%[1]d ", 1000+n)
		}
		got := Read(running("c", tt.labels, ports.String()), member, nil).Instances
		if len(got) != tt.instances || (got[0].Refused != "") != tt.refused {
			t.Errorf("%+v: got %d instances, and %q", tt, len(got), got[0].Refused)
		}
	}
}

func TestAnswerOfDocker(t *testing.T) {
	t.Parallel()
	const answer = `{"Id":"4f1c","Name":"/c","Image":"sha256:ab",
		"State":{"Status":"running","Pid":7,"StartedAt":"2026-01-08T10:00:00.5Z","FinishedAt":"0001-01-01T00:00:00Z"},
		"HostConfig":{"NetworkMode":"bridge","PortBindings":{"80":[{"HostIp":"","HostPort":""}]},"PublishAllPorts":false},
		"Config":{"Env":["SERVICE_TAGS=variable","SERVICE_PASSWORD=secret"],"Labels":{"SERVICE_NAME":"shop"},
			"ExposedPorts":{"80/tcp":{},"90/tcp":{}}},
		"NetworkSettings":{"Ports":{"80/tcp":[{"HostIp":"0.0.0.0","HostPort":"32768"}],"90/tcp":null}}}`
	c := &Container{Process: "7:7:boot"}
	if err := json.Unmarshal([]byte(answer), c); err != nil {
		t.Fatal(err)
	}
	if got, want := describe(t, Read(c, member, nil)), "80 shop :32768 tcp 32768 2s/10s"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}

	// After the exit, only the settings have the ports.
	c.Process = ""
	c.NetworkSettings.Ports = nil
	c.HostConfig.PublishAllPorts = true
	if got, want := describe(t, Read(c, member, nil)), "80 shop-80 :0 | 90 shop-90 :0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
