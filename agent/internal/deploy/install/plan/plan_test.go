package plan

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// service reads a name and its properties, such as "db data=main changed".
func service(text string) compose.Service {
	words := strings.Fields(text)
	s := compose.Service{Name: words[0], Image: "stock", Replicas: 1, Needs: map[string]string{}, Definition: compose.Definition{Settings: "first"}}
	for _, word := range words[1:] {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "released":
			s.Image = "shop:" + compose.Marker
		case "label":
			s.Replace = true
		case "changed":
			s.Definition.Settings = "second"
		case "data":
			s.Mounts = map[string]compose.Mount{filepath.FromSlash("/data"): {Source: value}}
		case "port":
			s.Ports = []string{value}
		case "name":
			s.ContainerName = value
		case "needs":
			s.Needs[value] = ""
		case "awaits":
			s.Needs[value] = compose.WhenCompleted
		case "optional":
			s.Optional = []string{value}
		case "stamp":
			s.UsesRelease = true
		case "passes":
			s.UsesRelease = true
			s.PassesRelease = true
		case "ends":
			s.Ends = true
		case "hook":
			s.PreStart = true
		}
	}
	return s
}

// input gives each service of the host a container. It may be "stopped", "crashing" or "foreign".
func input(policy Policy, host, wanted string) Input {
	in := Input{Policy: policy, WithFiles: true, Release: "v2", NewTag: policy.Deploys(), History: History{}.At(time.Time{}, nil), ComposeFiles: []string{filepath.FromSlash("/compose.yaml")}}
	for text := range strings.SplitSeq(host, ",") {
		s := service(text)
		c := compose.Container{ID: s.Name, Name: "/" + s.ContainerName}
		c.Config.Image = s.ImageOf("v1")
		c.Config.Labels = map[string]string{compose.ServiceLabel: s.Name, compose.FilesLabel: in.ComposeFiles[0]}
		c.State.Status, c.State.Running = "running", true
		if strings.Contains(text, "stopped") {
			c.State.Status, c.State.Running = "exited", false
		} else if strings.Contains(text, "crashing") {
			c.State.Status, c.State.ExitCode = "restarting", 1
		}
		for target, m := range s.Mounts {
			c.Mounts = append(c.Mounts, compose.Attachment{Type: "volume", Name: m.Source, Destination: target, RW: true})
		}
		for _, port := range s.Ports {
			c.HostConfig.PortBindings = map[string][]struct{ HostPort string }{"80/tcp": {{port}}}
		}
		in.Containers = append(in.Containers, c)
		if !strings.Contains(text, "foreign") {
			in.Previous = append(in.Previous, s)
			in.History.Services[s.Name] = s.Definition
		}
	}
	for text := range strings.SplitSeq(wanted, ",") {
		in.Wanted = append(in.Wanted, service(text))
	}
	in.Declared, in.Released = in.Wanted, in.Previous.Released().Names()
	return in
}

func verdict(p Plan) string {
	var words []string
	add := func(holds bool, word string) {
		if holds {
			words = append(words, word)
		}
	}
	for _, step := range p.Steps {
		words = append(words, string(step.Action))
		add(step.MustSucceed, "strictly")
	}
	add(len(p.NameHolders()) > 0, "renames")
	add(len(p.Objections) > 0, "objects")
	add(len(p.Warnings) > 0, "warns")
	return strings.Join(words, " ")
}

func TestDecide(t *testing.T) {
	t.Parallel()
	deploy, forced, catchUp, undo := Policy{Refuses: true}, Policy{Forced: true}, Policy{}, Policy{Undoes: true, Lenient: true}
	for _, tt := range []struct {
		policy             Policy
		host, wanted, want string
		withoutFiles       string // if it is not the same
	}{
		{deploy, "app released, proxy, db", "app released, proxy needs=app, db", "replace replace keep", ""},
		{deploy, "db stopped", "db, cache", "start create", ""},
		{deploy, "db", "db changed", "keep objects", "keep"},
		{forced, "db", "db changed", "keep objects", "keep"},
		{deploy, "db", "db changed label", "replace", ""},
		{deploy, "db label", "db", "keep", ""},
		{undo, "db changed label", "db", "replace", "keep"},
		{undo, "db label", "db", "keep", ""},
		{deploy, "cache crashing", "cache changed", "replace", "keep"},
		{deploy, "db data=a", "db data=b changed label", "replace objects", ""},
		{catchUp, "db data=a", "db data=b label", "replace objects", ""},
		{deploy, "db data=a", "db data=b changed", "keep objects", "keep"},
		{Policy{RollsBack: true}, "app released data=b", "app released data=a", "replace", ""},
		{catchUp, "db data=a", "db data=b changed, copy data=a", "keep skip objects warns", "keep create"},

		{deploy, "db, init stopped", "db awaits=init, init", "keep start", ""},
		{deploy, "db, init stopped", "db awaits=init, init changed", "keep replace strictly", "keep start"},
		{deploy, "db", "db awaits=init optional=init, init", "keep create", "keep create strictly"},
		{undo, "db, init stopped", "db awaits=init, init changed", "keep replace", "keep start"},

		{deploy, "db, init stopped", "db awaits=init, init stamp", "keep replace", ""},
		{deploy, "notify stopped", "notify stamp ends", "replace", ""},
		{deploy, "notify stopped", "notify ends", "start", ""},
		{deploy, "db stopped data=a", "db stamp ends data=a", "start warns", ""},
		{deploy, "cache stopped", "cache stamp", "start warns", ""},
		{deploy, "cache", "cache stamp ends", "keep warns", ""},
		{deploy, "cache", "cache passes", "keep objects", ""},
		{deploy, "cache stopped", "cache passes", "start objects", ""},
		{deploy, "cache", "cache passes label", "replace", ""},
		{deploy, "notify stopped", "notify passes ends", "replace", ""},
		{undo, "cache", "cache passes", "keep warns", ""},
		{catchUp, "cache", "cache passes", "keep warns", ""},

		{deploy, "cache", "app", "create stop", "create leave"},
		{deploy, "tool foreign", "app", "create leave", ""},
		{deploy, "db data=", "app", "create stop objects", "create leave"},
		{catchUp, "db data=", "app", "create keep warns", "create leave"},
		{catchUp, "db data= port=1", "postgres port=1", "create stop objects", "create leave"},
		{deploy, "db data=a", "postgres data=a", "create stop objects", ""},
		{catchUp, "db data=a foreign", "postgres data=a", "create stop objects", ""},
		{catchUp, "db data=a, backup data=a", "db data=a", "keep keep warns", "keep leave"},
		{deploy, "app released data=a, db data=a", "app released data=a", "replace stop objects", "replace leave"},
		{deploy, "cache name=c", "redis name=c", "create stop renames", "create leave"},
		{deploy, "worker released data=a", "jobs released data=a", "create stop", ""},
		{undo, "worker released data=a", "app", "create stop", ""},

		{deploy, "app released data=", "app released", "replace", ""},
		{deploy, "app released data=", "app released data=", "replace", ""},
		{deploy, "app released", "app released hook", "replace warns", ""},
	} {
		in := input(tt.policy, tt.host, tt.wanted)
		if got := verdict(Decide(in)); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
		in.WithFiles, in.History = false, History{}
		if got := verdict(Decide(in)); got != cmp.Or(tt.withoutFiles, tt.want) {
			t.Errorf("%+v: without files, got %q", tt, got)
		}
	}
}

func TestResourceThatTheUserHasRecreated(t *testing.T) {
	t.Parallel()
	h := History{}.At(time.Time{}, nil)
	for i, tt := range []struct {
		digest, identity string
		differs, objects bool
	}{{"a", "", false, false}, {"b", "first", true, true}, {"b", "first", true, false}, {"b", "second", false, false}, {"a", "second", true, true}, {"a", "", false, false}} {
		var f Findings
		if differs := h.Reconcile(compose.Resource{Digest: tt.digest}, tt.identity, &f); differs != tt.differs || len(f.Objections) > 0 != tt.objects {
			t.Errorf("step %d: got %t, %+v", i, differs, f)
		}
	}
}

func TestWhichServicesMayAwaitTheServer(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		wanted string
		port   uint16
		want   string
	}{
		{"app released port=1, worker released, exporter, jobs released", 1, "[exporter jobs]"},
		{"app released, exporter", 0, "[]"},
		{"web released port=1 needs=cache, cache", 1, "[]"},
		{"web released, proxy port=1", 1, "[]"},
		{"app released port=1, sidecar needs=app", 1, "[sidecar]"},
		{"app released port=1, sidecar needs=app changed", 1, "[]"},
	} {
		p := Decide(input(Policy{Refuses: true}, "app released port=1, sidecar, worker released", tt.wanted))
		required, _ := p.Expected(Outcome{Port: tt.port})
		var got []string
		for _, s := range required {
			if s.MayAwaitServer {
				got = append(got, s.Name)
			}
		}
		if fmt.Sprint(got) != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}
