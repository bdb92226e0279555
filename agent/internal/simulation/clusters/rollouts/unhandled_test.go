package rollouts

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
)

// addBareHost adds a host that serves the release of its machine image, and has no handler.
func (f *fleet) addBareHost() {
	f.add(false, func(s *server) {
		s.bare = true
		s.release = "v1"
	})
	time.Sleep(5 * time.Second)
}

// missingHandlers returns the texts of these problems in the status of the first host.
func (f *fleet) missingHandlers() (texts []string) {
	status, err := f.hosts[0].agent.Session().Attention(f.t.Context())
	f.must(err)
	for _, p := range status.Attention {
		if p.Code == codes.HandlerMissing {
			texts = append(texts, p.Text)
		}
	}
	return texts
}

func TestStatusNamesANewHostWithoutTheHandler(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		named := func(want bool) {
			t.Helper()
			got := f.missingHandlers()
			if want && (len(got) != 1 || !strings.Contains(got[0], "on web2, but") || !strings.Contains(got[0], key)) || !want && got != nil {
				t.Fatalf("got %q; want the host: %v", got, want)
			}
		}
		f.start(0, "v2")
		f.result(0, api.RolloutPromoted, "")
		named(false)
		f.addBareHost()
		named(true)

		// The command reads the same through RPC.
		list, err := f.client(1).RolloutOverview(t.Context())
		if err != nil || !slices.Equal(list[0].Unhandled, []string{name(2)}) {
			t.Errorf("got %+v, %v", list, err)
		}

		// The host stays behind in later rollouts, also if they fail.
		f.start(0, "v3")
		named(false)
		f.result(0, api.RolloutPromoted, "")
		named(true)
		f.start(0, "500")
		f.result(0, api.RolloutRolledBack, "")
		named(true)

		f.kill(2)
		f.seesFailed(0, 2)
		named(false)
		f.change(2, func(s *server) { s.bare = false })
		f.boot(2)
		f.settles("v3", 2)
		named(false)
	})
}

func TestHostsThatNeedNoHandler(t *testing.T) {
	for title, tt := range map[string]struct {
		key    string
		choose func(*api.RolloutOptions)
		then   func(*fleet)
	}{
		"other tags":  {choose: func(o *api.RolloutOptions) { o.Tags = map[string]string{"zone": "b"} }},
		"other nodes": {choose: func(o *api.RolloutOptions) { o.Members = []string{name(0), name(1)} }},
		"no service": {choose: func(o *api.RolloutOptions) {
			o.Service = ""
			o.Tags = map[string]string{"zone": "a"}
		}},
		"programs read the key by themselves": {key: "config/web"},
		"the host gets no traffic":            {then: func(f *fleet) { f.change(2, func(s *server) { s.dead = true }) }},
		"the key is deleted": {then: func(f *fleet) {
			_, err := f.client(0).KVWrite(f.t.Context(), api.KVWrite{Key: f.key, Delete: true})
			f.must(err)
		}},
	} {
		t.Run(title, func(t *testing.T) {
			withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
				if tt.key != "" {
					f.key = tt.key
					f.put(0, "v1")
					time.Sleep(time.Second)
				}
				f.start(0, "v2", func(o *api.RolloutOptions) {
					o.Force = true // for the hosts outside the selection
					if tt.choose != nil {
						tt.choose(o)
					}
				})
				f.result(0, api.RolloutPromoted, "")
				f.addBareHost()
				if tt.then != nil {
					tt.then(f)
					time.Sleep(5 * time.Second)
				}
				if got := f.missingHandlers(); got != nil {
					t.Errorf("got %q", got)
				}
			})
		})
	}
}

func TestHostWithoutTheHandlerOfDeploysIsNamedOnce(t *testing.T) {
	withDeploys(t, 2, func(t *testing.T, f *fleet) {
		f.addBareHost()
		want := []string{"web gets traffic on web2, but has no handler for its deploys there"}
		if got := f.missingHandlers(); !slices.Equal(got, want) {
			t.Errorf("got %q", got)
		}
	})
}
