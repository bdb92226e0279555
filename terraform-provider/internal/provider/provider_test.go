package provider

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/api"
)

// testDir is a directory for all tests, which is removed at the end.
var testDir string

func TestMain(m *testing.M) {
	var err error
	if testDir, err = os.MkdirTemp("", "gossip-provider-test-"); err != nil {
		log.Fatal(err)
	}
	for _, name := range []string{envAddress, envToken} { // what the developer's shell says must not matter
		if err := os.Unsetenv(name); err != nil {
			log.Fatal(err)
		}
	}
	code := m.Run()
	_ = os.RemoveAll(testDir) // in the system's temporary folder
	os.Exit(code)
}

// addressOf returns a provider block for the agent.
func addressOf(agent *fakeAgent) string { return fmt.Sprintf(`"address": %q`, agent.Addr()) }

// wantObserver expects that the provider reads from the agent with this name.
func (s served) wantObserver(name string) {
	s.t.Helper()
	s.reads("gossip_members", "", attributes{"observer": name, "total": "1"})
}

func TestProviderRefusesArguments(t *testing.T) {
	t.Parallel()
	for arguments, want := range map[string]string{
		`"address": "127.0.0.1:1", "addresses": ["127.0.0.1:2"]`: "cannot be configured together",
		`"address": "localhost"`:                                 "is not host:port",
		`"address": "http://127.0.0.1:1"`:                        "unknown scheme",
		`"address": "unix://gossip.sock"`:                        "must be absolute",
		`"token": "a", "token_file": "b"`:                        "cannot be configured together",
		`"token_file": "/nowhere/token"`:                         "token file cannot be read",
		`"request_timeout": "soon"`:                              "not a duration",
		`"retry": {"max": 1000}`:                                 "between 0 and 100",
	} {
		wantError(t, newServed(t).tryConfigure(arguments), want)
	}
}

func TestProviderUnreachable(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.Stop()
	s := serveWith(t, addressOf(agent)+", "+noRetries)
	s.readFails("gossip_members", "", "Check that the agent is running")
}

const adviceToken = "Set `token` in the provider block"

func TestProviderToken(t *testing.T) {
	t.Parallel()
	address := addressOf(newFakeAgent(t, "n1", "open-sesame"))
	file := filepath.Join(t.TempDir(), "token")
	succeeds(t, os.WriteFile(file, []byte("\uFEFFopen-sesame\r\n"), 0o600))

	serveWith(t, address).readFails("gossip_members", "", adviceToken)
	serveWith(t, address+`, "token": "wrong"`).readFails("gossip_members", "", adviceToken)
	serveWith(t, address+`, "token": "open-sesame"`).wantObserver("n1")
	serveWith(t, address+fmt.Sprintf(`, "token_file": %q`, file)).wantObserver("n1")
}

// The environment sets what the provider block omits.
func TestProviderEnvironment(t *testing.T) { // not parallel: it sets the environment
	agent, other := newFakeAgent(t, "n1", "open-sesame"), newFakeAgent(t, "n2", "")
	t.Setenv(envAddress, agent.Addr())
	t.Setenv(envToken, "open-sesame")
	serveWith(t, "").wantObserver("n1")
	serveWith(t, fmt.Sprintf(`"address": "tcp://%s", "token": ""`, other.Addr())).wantObserver("n2")

	t.Setenv(envAddress, "nonsense")
	wantError(t, newServed(t).tryConfigure(""), "It is set by the environment variable GOSSIP_RPC_ADDR")
}

// The provider uses the first address that responds. A null element counts as absent.
func TestProviderSeveralAddresses(t *testing.T) {
	t.Parallel()
	gone, agent := newFakeAgent(t, "n1", ""), newFakeAgent(t, "n2", "")
	gone.Stop()
	serveWith(t, fmt.Sprintf(`"addresses": [%q, null, %q]`, gone.Addr(), agent.Addr())).wantObserver("n2")
}

// If the address comes from a resource of the same run, a data source returns an error with advice.
func TestProviderUnknownAddress(t *testing.T) {
	t.Parallel()
	s := serveAt(t, tftypes.NewValue(tftypes.String, tftypes.UnknownValue))
	s.readFails("gossip_members", "", "address is not known yet")
}

// A run that does not use the agent works without one.
func TestProviderConnectsOnDemand(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	serveWith(t, addressOf(agent))
	if n := agent.Calls(api.CommandHandshake); n != 0 {
		t.Errorf("got %d connections, want none", n)
	}
}

// If the agent belongs to another cluster, it gets no requests with data.
func TestProviderExpectedCluster(t *testing.T) {
	t.Parallel()
	agent, serf := newFakeAgent(t, "n1", ""), newFakeAgent(t, "n2", "")
	agent.BecomeOurs()
	expecting := func(a *fakeAgent, cluster string) *core {
		c := newCore(t, "gossip_event", a.Addr())
		c.settings = fmt.Sprintf(`"expected_cluster": %q`, cluster)
		return c
	}

	expecting(agent, "stage").applyFails(`"name": "deploy"`, `belongs to the cluster "prod", but expected_cluster is "stage"`)
	expecting(serf, "prod").applyFails(`"name": "deploy"`, "the agent reports no cluster name")
	wantEvents(t, agent)
	wantEvents(t, serf)

	c := expecting(agent, "prod")
	c.applies(toCreate, `"name": "deploy"`)
	wantEvents(t, agent, "deploy:")
	c.configure().reads("gossip_agent", "", attributes{"cluster": "prod"})
}
