package provider

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
)

// What the token may not read is an error. An empty result would destroy what depends on it.
func TestScope(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens")
	token := fmt.Appendf(nil, "team?level=write&key=app/a&service=web none %x\n", sha256.Sum256([]byte("secret")))
	succeeds(t, os.WriteFile(path, token, 0o600))
	a := agenttest.Start(t, "scope-1", func(cfg *agent.Config) {
		cfg.TokensFile, cfg.Tags = path, map[string]string{"role": "db", "svc:web": "80"}
	})
	wantRefusal := func(errs, name string) {
		t.Helper()
		if _, after, _ := strings.Cut(errs, "must be allowed"); !strings.Contains(after, strconv.Quote(name)) {
			t.Errorf("the errors are %q, want a refusal of %q", errs, name)
		}
	}

	entry := newCore(t, "gossip_entry", a.RPCAddr())
	entry.settings = `"token": "secret"`
	entry.applies(toCreate, `"key": "app/a", "value": "1"`)
	entry.destroys()

	s := entry.configure()
	s.reads("gossip_service", `"name": "web"`, attributes{"total": "1"})
	for _, tc := range []struct{ source, arguments, refused string }{
		{"gossip_service", `"name": "db"`, "db"},
		{"gossip_services", ``, "*"},
		{"gossip_members", `"tags": {"role": "db"}`, "db"},
		{"gossip_entries", `"prefix": "app/a"`, "app/a"},
	} {
		values, errs := s.tryRead(tc.source, tc.arguments)
		if values != nil {
			t.Errorf("%s has returned %v", tc.source, values)
		}
		wantRefusal(errs, tc.refused)
	}

	// A gate would select too few members.
	event := newCore(t, "gossip_event", a.RPCAddr())
	event.settings = entry.settings
	wantRefusal(event.applyPlan(event.plans(toCreate, deployWith(`"gate": {"service": "db"}`))), "db")

	// A resource that the token cannot see does not count as deleted.
	const db = `"node": "rds", "name": "db", "address": "db.invalid"`
	external := newCore(t, "gossip_external_service", a.RPCAddr())
	external.applies(toCreate, db)
	external.settings = entry.settings
	_, errs := external.tryPlan(db)
	wantRefusal(errs, "db")
}
