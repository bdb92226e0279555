package rollouts

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy"
	"github.com/gossip/gossip/agent/internal/deploy/rollout"
)

func TestReleases(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "v2", func(o *api.RolloutOptions) { o.Watch = seconds(3600) })
		f.await(1, watching(1))
		f.kill(2)
		_, _, body := f.http(1, http.MethodGet, "/v1/gossip/releases?key="+key, "")
		var resp deploy.Releases
		f.must(json.Unmarshal([]byte(body), &resp))
		var got []string
		for _, m := range resp.Members {
			got = append(got, fmt.Sprint(m.Name, " ", m.Role, " ", m.Release, " ", m.Instances))
		}
		if want := []string{"web0 candidate &{v2 2} [web]", "web1 stable &{v1 2} [web]", "web2 unknown <nil> [web]"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestReleaseName(t *testing.T) {
	for value, want := range map[string]string{"v1\n": "v1", "a\nb": "", "\xff": "", strings.Repeat("a", 65): "", "": ""} {
		if got := rollout.ReleaseName([]byte(value)); got != want {
			t.Errorf("%q: got %q, want %q", value, got, want)
		}
	}
}
