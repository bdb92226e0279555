//go:build long

package provider

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
)

const deploy = "gossip_event.deploy"

func event(arguments string) string {
	return "resource \"gossip_event\" \"deploy\" {\n  name = \"deploy\"\n" + arguments + "\n}\n"
}

func fired(agent *fakeAgent, times int, payload string) resource.TestCheckFunc {
	return verify(func() error { return checkFired(agent, times, payload) })
}

func TestAccEventFiresOnce(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	apply(t,
		resource.TestStep{
			Config: provided(agent, event(`payload = "v1"`)),
			Check: resource.ComposeAggregateTestCheckFunc(
				fired(agent, 1, "v1"),
				resource.TestCheckResourceAttr(deploy, "fired_by", "n1"),
				resource.TestCheckResourceAttr(deploy, "coalesce", "false"),
				resource.TestCheckResourceAttrSet(deploy, "fired_at"),
			),
		},
		resource.TestStep{
			Config:           provided(agent, event(`payload = "v1"`)),
			ConfigPlanChecks: planned(plancheck.ResourceActionNoop, deploy),
			Check:            fired(agent, 1, "v1"),
		},
		resource.TestStep{ // a change of no consequence for the event
			Config:           provided(agent, event("payload = \"v1\"\n timeouts = { create = \"5s\" }")),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, deploy),
			Check:            fired(agent, 1, "v1"),
		},
	)
}

func TestAccEventFiresAgain(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	replaced := planned(plancheck.ResourceActionReplace, deploy)
	by := func(release string) string {
		return "resource \"terraform_data\" \"release\" {\n  input = \"" + release + "\"\n}\n" +
			event("lifecycle {\n    replace_triggered_by = [terraform_data.release]\n  }")
	}
	apply(t,
		resource.TestStep{Config: provided(agent, event(`triggers = { release = "1" }`)), Check: fired(agent, 1, "")},
		resource.TestStep{Config: provided(agent, event(`triggers = { release = "2" }`)), ConfigPlanChecks: replaced, Check: fired(agent, 2, "")},
		resource.TestStep{Config: provided(agent, event(`payload = "two"`)), ConfigPlanChecks: replaced, Check: fired(agent, 3, "two")},
		resource.TestStep{Config: provided(agent, event(`payload_base64 = "AP8="`)), ConfigPlanChecks: replaced, Check: fired(agent, 4, "\x00\xff")},
		resource.TestStep{Config: provided(agent, event(`coalesce = true`)), ConfigPlanChecks: replaced, Check: fired(agent, 5, "")},
		resource.TestStep{Config: provided(agent, by("a")), Check: fired(agent, 6, "")},
		resource.TestStep{Config: provided(agent, by("b")), ConfigPlanChecks: replaced, Check: fired(agent, 7, "")},
		resource.TestStep{Config: provided(agent, by("b")), Taint: []string{deploy}, ConfigPlanChecks: replaced, Check: fired(agent, 8, "")},
	)
	if first, fifth := agent.Requests().Events[0], agent.Requests().Events[4]; first.Coalesce || !fifth.Coalesce {
		t.Errorf("coalesce was sent as %v and %v, want false and true", first.Coalesce, fifth.Coalesce)
	}
}

func TestAccEventWriteOnlyPayload(t *testing.T) {
	t.Parallel()
	const marker = "marker-that-must-not-be-kept"
	agent := newFakeAgent(t, "n1", "")
	secret := func(value, version string) string {
		return provided(agent, event("payload_wo = \""+value+"\"\n payload_wo_version = "+version))
	}
	notKept := func(s *terraform.State) error {
		if strings.Contains(s.String(), marker) {
			return errorf("the state holds the write-only payload:\n%s", s)
		}
		return nil
	}
	apply(t,
		resource.TestStep{Config: secret(marker, "1"), Check: resource.ComposeAggregateTestCheckFunc(fired(agent, 1, marker), notKept)},
		resource.TestStep{Config: secret(marker+"-2", "1"), ConfigPlanChecks: planned(plancheck.ResourceActionNoop, deploy)},
		resource.TestStep{
			Config:           secret(marker+"-2", `"two"`),
			ConfigPlanChecks: planned(plancheck.ResourceActionReplace, deploy),
			Check:            resource.ComposeAggregateTestCheckFunc(fired(agent, 2, marker+"-2"), notKept),
		},
	)
}

// Neither the token nor a write-only payload may get into the provider's log, at any level.
func TestAccSecretsAreNotLogged(t *testing.T) { // not parallel: it sets the environment
	const token, payload = "marker-of-the-token", "marker-of-the-payload"
	dir := t.TempDir()
	path, tokenFile, payloadFile := dir+"/terraform.log", dir+"/token", dir+"/payload"
	for file, text := range map[string]string{tokenFile: token, payloadFile: payload} { // the framework logs the configuration
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("TF_LOG", "TRACE")
	t.Setenv("TF_ACC_LOG_PATH", path)
	agent := newFakeAgent(t, "n1", token)
	apply(t, resource.TestStep{
		Config: fmt.Sprintf("provider \"gossip\" {\n  address = %q\n  token = file(%q)\n}\n", agent.Addr(), tokenFile) +
			event(fmt.Sprintf("payload_wo = file(%q)\n payload_wo_version = 1", payloadFile)),
		Check: fired(agent, 1, payload),
	})
	log, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(log, []byte("request succeeded")) {
		t.Fatal("the log has no word of the provider's, so it proves nothing")
	}
	for line := range bytes.Lines(log) {
		for _, marker := range []string{token, payload} {
			if bytes.Contains(line, []byte(marker)) {
				t.Errorf("the log holds %q: %s", marker, line)
			}
		}
	}
}

// The event is fired again only if a value changes, not if it is written in another way.
func TestAccEventTriggersThatMeanTheSame(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	var steps []resource.TestStep
	for _, arguments := range []string{"triggers = {}", "", "triggers = { a = null }", `payload = ""`, "triggers = { a = null, b = null }\n payload = null", "triggers = {}"} {
		steps = append(steps, resource.TestStep{Config: provided(agent, event(arguments)), Check: fired(agent, 1, "")})
	}
	apply(t, append(steps,
		resource.TestStep{Config: provided(agent, event(`triggers = { a = "1", b = null }`)), Check: fired(agent, 2, "")},
		resource.TestStep{Config: provided(agent, event(`triggers = { a = "1" }`)), Check: fired(agent, 2, "")},
		resource.TestStep{Config: provided(agent, event(`triggers = { a = "2" }`)), Check: fired(agent, 3, "")},
	)...)
}
