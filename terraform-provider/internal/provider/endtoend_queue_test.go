//go:build unix

package provider

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

func TestDeployWaitsForOtherRollouts(t *testing.T) {
	t.Parallel()
	d := newDeployed(t)
	d.register(d.agents[0])
	d.register(d.agents[1])
	for i := range 16 {
		name := fmt.Sprint("other", i)
		if _, err := d.agents[0].ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: fmt.Appendf(nil, `{"name": %q, "port": 81}`, name)}); err != nil {
			t.Fatal(err)
		}
		options := api.RolloutOptions{Service: name, Watch: new(api.Duration(time.Hour)), NoDrain: true, Force: true}
		if _, err := d.client.RolloutStart(t.Context(), api.RolloutStartRequest{Key: name, Value: []byte("1"), Options: options}); err != nil {
			t.Fatal(err)
		}
	}
	d.configure("v1", "min_hosts = 2\ntimeout = \"1s\"")
	d.expect(applyNow, "Error: The deploy has not succeeded", "has not started within 1s")

	d.configure("v1", "min_hosts = 2")
	var out bytes.Buffer
	log, apply := filepath.Join(d.Dir, "log"), d.command(t, "apply", "-auto-approve")
	apply.Stdout, apply.Stderr, apply.Env = &out, &out, append(apply.Env, "TF_LOG_PROVIDER=info", "TF_LOG_PATH="+log)
	if err := apply.Start(); err != nil {
		t.Fatal(err)
	}
	logged := func() string { text, _ := os.ReadFile(log); return string(text) }
	agenttest.Poll(t, "the wait", func() bool { return strings.Contains(logged(), "16 rollouts have not ended") }, logged)
	if _, err := d.client.RolloutControl(t.Context(), api.RolloutControlRequest{Key: "other0", Action: api.RolloutAbort}); err != nil {
		t.Fatal(err)
	}
	err := apply.Wait()
	d.check(out.String(), err, "1 added")
}
