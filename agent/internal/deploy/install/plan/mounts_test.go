package plan

import (
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

func TestReleaseInTheSourceOfAMount(t *testing.T) {
	t.Parallel()
	const wanted = "app released data=files-" + compose.Marker
	asFolder := func(in *Input) {
		in.Containers[0].Mounts[0] = compose.Attachment{Type: "bind", Source: "files-v1", Destination: "/data", RW: true, Folder: true}
	}
	for name, tt := range map[string]struct {
		change  func(*Input)
		objects bool
	}{
		"a volume":          {func(*Input) {}, true},
		"without files":     {func(in *Input) { in.WithFiles = false }, true},
		"the same tag":      {func(in *Input) { in.Release = "v1" }, false},
		"a rollback":        {func(in *Input) { in.Policy = Policy{RollsBack: true} }, false},
		"read-only":         {func(in *Input) { in.Containers[0].Mounts[0].RW = false }, false},
		"a one-shot":        {func(in *Input) { in.Wanted = append(in.Wanted, service("web awaits=app")) }, false},
		"a prepared folder": {asFolder, false},
		"a missing folder": {func(in *Input) {
			asFolder(in)
			in.MissingPaths = []string{"files-v2"}
		}, true},
	} {
		in := input(Policy{Refuses: true}, "app released data=files-v1", wanted)
		tt.change(&in)
		if got := Decide(in).Objections; len(got) > 0 != tt.objects {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestMissingReadOnlyMount(t *testing.T) {
	t.Parallel()
	missing := filepath.FromSlash("/srv/static/css")
	for _, tt := range []struct {
		reader, written string
		objects         bool
	}{
		{"app released", "", true},
		{"app released", "/srv/stat", true},
		{"app released", "/srv/static", false},
		{"app released", "/srv/static/css", false},
		{"app released", "/srv/static/css/new", false},
		{"app", "", false}, // its container stays
	} {
		in := input(Policy{Refuses: true}, tt.reader, tt.reader+", writer data="+filepath.FromSlash(tt.written))
		in.Wanted[0].Mounts = map[string]compose.Mount{"css": {Source: missing, ReadOnly: true}}
		in.MissingPaths = []string{missing}
		if got := Decide(in).Objections; len(got) > 0 != tt.objects {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}
