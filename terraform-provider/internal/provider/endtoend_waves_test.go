//go:build unix

package provider

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

// newWaves returns the module rolling-deploy for web-1 (canary), web-2 (rest), and web-3 (canary of
// another environment). Their handler runs the file install. The checks http and role run hourly, and
// exit with the number in the file http-N or role-N.
func newWaves(t *testing.T) release {
	w := module(t, "rolling-deploy")
	dir := w.Dir
	agents := agenttest.Cluster(t, "web", 3, func(i int, cfg *agent.Config) {
		cfg.EnableScriptChecks = true
		cfg.Tags = map[string]string{"wave": []string{"canary", "rest", "canary"}[i], "env": []string{"a", "a", "b"}[i]}
		cfg.EventHandlers = []string{
			fmt.Sprintf(`user:deploy=cd %s; read -r v wave; [ "$wave" = "wave=$SERF_TAG_WAVE" ] || exit 0; n=%d; `+
				`[ $n = 3 ] || echo "$v@$n" >>runs; . ./install; echo "$v" >release-$n`, dir, i+1),
			fmt.Sprintf("query:release=cat %s/release-%d", dir, i+1),
		}
	})
	for i, a := range agents {
		check := func(name string) string {
			return fmt.Sprintf(`{"name": %q, "interval": "1h", "args": ["sh", "-c", "exit $(cat %s/%[1]s-%[3]d 2>/dev/null || echo 0)"]}`, name, dir, i+1)
		}
		// The service has no port: with a closed one, the exit code 1 would be critical.
		definition := fmt.Sprintf(`{"name": "web", "checks": [%s, %s]}`, check("http"), check("role"))
		if _, err := a.ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)}); err != nil {
			t.Fatal(err)
		}
	}
	agenttest.WaitFor(t, agents[0], "all instances", func(members []api.Member) bool {
		n := 0
		for _, m := range members {
			instances, _ := m.Instances()
			n += len(instances)
		}
		return n == 3
	})
	w.env = append(w.env, "GOSSIP_RPC_ADDR="+agents[0].RPCAddr())
	w.Write(t, "install", "")
	w.Write(t, "terraform.tfvars", `waves = ["canary", "rest"]
filter_tags = { env = "a" }
service = "web"
healthy_for = "1ms"
interval = "100ms"
`)
	return release{workspace: w, t: t, addr: agents[0].RPCAddr(), client: agenttest.Dial(t, agents[0]), agents: agents}
}

// ran checks the installations since the last call.
func (r release) ran(want string) {
	r.t.Helper()
	if got := r.runs(); got != want {
		r.t.Fatalf("installed %q, want %q", got, want)
	}
	_ = os.Remove(filepath.Join(r.Dir, "runs"))
}

// failSoon is for a gate that waits for a check in vain.
const failSoon = " -var=wave_timeout=2s"

func TestWavesStopAtANewWarning(t *testing.T) {
	t.Parallel()
	r := newWaves(t)
	r.Write(t, "install", "echo 1 >http-$n")
	for range 2 { // the first attempt must not excuse the second
		r.expect(applyNow+failSoon+" -var=release=bad", "Error", `web-1: check "http" of web does not pass: warning`)
		r.ran("bad@1")
	}
	r.Write(t, "install", "echo 0 >http-$n")
	r.expect(applyNow+" -var=release=fix", "2 added", "Unselected members ran the handler: web-3")
	r.ran("fix@1 fix@2")
	r.expect("plan -var=release=fix -var=healthy_for=1h", "No changes")

	// A gate that has changed without a difference in the plan applies to the next release.
	r.Write(t, "install", "echo 2 >role-$n")
	r.expect(applyNow+` -var=release=v3 -var=ignore_checks=["role"]`, "2 added")
	r.ran("v3@1 v3@2")
	r.expect(applyNow+` -var=release=v4 -var=ignore_checks=["rol"]`, "Error", "was not fired", `has the check "rol"`)
	r.ran("")
}

func TestWavesWatchEarlierWaves(t *testing.T) {
	t.Parallel()
	r := newWaves(t)
	r.Write(t, "install", "[ $n != 2 ] || echo 1 >http-1") // the canary breaks during the next wave
	r.expect(applyNow+" -var=release=late", "Error", "An earlier wave is no longer healthy", `web-1: became worse during the watch: check "http"`)
	r.ran("late@1 late@2")
	r.expect(applyNow+" -var=release=late", "Error", "was not fired", "An earlier wave is no longer healthy")
	r.ran("")
	r.expect(applyNow+failSoon+" -var=release=same", "Error", `web-1: check "http"`)
	r.ran("same@1")
}

func TestWavesRefuseToIgnoreHealthChecks(t *testing.T) {
	t.Parallel()
	r := newWaves(t)
	r.Write(t, "terraform.tfvars", "waves = [\"canary\", \"rest\"]\nfilter_tags = { env = \"a\" }\ninterval = \"100ms\"\n")
	r.Write(t, "install", "echo 2 >http-$n")
	r.expect(applyNow+" -var=release=bad", "Error", "was not fired", `the service "web"`)
	r.expect(applyNow+` -var=release=bad -var=service= -var=waves=["canary"]`, "Error", "was not fired", "in no wave", "web-2")
	r.ran("")
	r.expect(applyNow+" -var=release=bad -var=service=", "2 added")
	r.ran("bad@1 bad@2")
}
