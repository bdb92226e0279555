package provider

import (
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/hashicorp/go-version"
	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/tfversion"
)

// testDir is a directory for all tests, which is removed at the end.
var testDir string

func TestMain(m *testing.M) {
	var err error
	if testDir, err = os.MkdirTemp("", "gossip-provider-test-"); err != nil {
		log.Fatal(err)
	}
	if err := useInProcess(testDir); err != nil {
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

// useInProcess prepares the environment for acceptance tests that run the provider in the test
// process. Without a binary, it does nothing, and [requireTerraform] skips these tests.
func useInProcess(dir string) error {
	b, err := findTerraform()
	if err != nil {
		return nil //nolint:nilerr // tests skip with this very error
	}
	config := filepath.Join(dir, "cli.tfrc")
	if err := os.WriteFile(config, []byte(cliConfig(dir)), 0o600); err != nil {
		return err
	}
	return errors.Join(
		os.Setenv("TF_ACC_TERRAFORM_PATH", b.Path),
		os.Setenv("TF_ACC_PROVIDER_HOST", b.Host()),
		os.Setenv("TF_ACC_PROVIDER_NAMESPACE", "hashicorp"),
		os.Setenv("TF_CLI_CONFIG_FILE", config),
		os.Setenv("CHECKPOINT_DISABLE", "1"),
	)
}

var factories = map[string]func() (tfprotov6.ProviderServer, error){
	"gossip": providerserver.NewProtocol6WithError(New("test")()),
}

// apply runs steps with Terraform and the provider in this process. It requires TF_ACC=1.
func apply(t *testing.T, steps ...resource.TestStep) {
	t.Helper()
	requireTerraform(t)
	resource.Test(t, resource.TestCase{ProtoV6ProviderFactories: factories, Steps: steps})
}

// applyFrom is apply for steps that need at least this version of Terraform.
func applyFrom(t *testing.T, least *version.Version, steps ...resource.TestStep) {
	t.Helper()
	requireTerraform(t)
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: factories, Steps: steps,
		TerraformVersionChecks: []tfversion.TerraformVersionCheck{tfversion.SkipBelow(least)},
	})
}

// sayingAnyCase is saying without regard to case, for texts that may begin a sentence.
func sayingAnyCase(text string) *regexp.Regexp {
	return regexp.MustCompile("(?i)" + saying(text).String())
}

// provided puts a provider block for the agent before the configuration. Retries are off, so that failures
// are quick.
func provided(agent *fakeAgent, config string) string {
	return fmt.Sprintf("provider \"gossip\" {\n  address = %q\n  retry = { max = 0 }\n}\n%s", agent.Addr(), config)
}

// saying matches a text in an error. Terraform can break its lines anywhere.
func saying(text string) *regexp.Regexp {
	words := regexp.MustCompile(`\s+`).ReplaceAllString(regexp.QuoteMeta(text), `[\s│]+`)
	return regexp.MustCompile(words)
}

const readMembers = `data "gossip_members" "all" {}`

func TestAccProviderRefusesArguments(t *testing.T) {
	t.Parallel()
	newFakeAgent(t, "n1", "")
	tests := map[string]struct{ block, want string }{
		"both addresses":  {`address = "127.0.0.1:1" addresses = ["127.0.0.1:2"]`, "cannot be configured together"},
		"no port":         {`address = "localhost"`, "is not host:port"},
		"unknown scheme":  {`address = "http://127.0.0.1:1"`, "unknown scheme"},
		"relative socket": {`address = "unix://gossip.sock"`, "must be absolute"},
		"both tokens":     {`token = "a" token_file = "b"`, "cannot be configured together"},
		"no token file":   {`token_file = "/nowhere/token"`, "token file cannot be read"},
		"bad timeout":     {`request_timeout = "soon"`, "not a duration"},
		"too many tries":  {`retry = { max = 1000 }`, "between 0 and 100"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			block := regexp.MustCompile(`" (\w+ =)|\] (\w+ =)`).ReplaceAllString(tt.block, "\"\n$1$2")
			apply(t,
				resource.TestStep{Config: "provider \"gossip\" {\n" + block + "\n}\n" + readMembers, PlanOnly: true, ExpectError: saying(tt.want)},
			)
		})
	}
}

func TestAccProviderUnreachable(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.Stop()
	apply(t, resource.TestStep{
		Config:      provided(agent, readMembers),
		ExpectError: saying("Check that the agent is running"),
	})
}

func TestAccProviderToken(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "open-sesame")
	file := t.TempDir() + "/token"
	if err := os.WriteFile(file, []byte("\uFEFFopen-sesame\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	with := func(attribute string) string {
		return fmt.Sprintf("provider \"gossip\" {\n  address = %q\n  %s\n}\n%s", agent.Addr(), attribute, readMembers)
	}
	check := resource.TestCheckResourceAttr("data.gossip_members.all", "total", "1")
	apply(t,
		resource.TestStep{Config: with(""), ExpectError: saying("Set `token` in the provider block")},
		resource.TestStep{Config: with(`token = "wrong"`), ExpectError: saying("Set `token` in the provider block")},
		resource.TestStep{Config: with(`token = "open-sesame"`), Check: check},
		resource.TestStep{Config: with(fmt.Sprintf("token_file = %q", file)), Check: check},
	)
}

func TestAccProviderEnvironment(t *testing.T) { // not parallel: it sets the environment
	agent, other := newFakeAgent(t, "n1", "open-sesame"), newFakeAgent(t, "n2", "")
	t.Setenv(envAddress, agent.Addr())
	t.Setenv(envToken, "open-sesame")
	apply(t,
		resource.TestStep{
			Config: readMembers,
			Check:  resource.TestCheckResourceAttr("data.gossip_members.all", "observer", "n1"),
		},
		resource.TestStep{
			Config: fmt.Sprintf("provider \"gossip\" {\n  address = %q\n  token = \"\"\n}\n%s", "tcp://"+other.Addr(), readMembers),
			Check:  resource.TestCheckResourceAttr("data.gossip_members.all", "observer", "n2"),
		},
	)
	t.Setenv(envAddress, "nonsense")
	apply(t, resource.TestStep{Config: readMembers, ExpectError: saying("It is set by the environment variable GOSSIP_RPC_ADDR")})
}

func TestAccProviderSeveralAddresses(t *testing.T) {
	t.Parallel()
	gone, agent := newFakeAgent(t, "n1", ""), newFakeAgent(t, "n2", "")
	gone.Stop()
	apply(t, resource.TestStep{
		Config: fmt.Sprintf("provider \"gossip\" {\n  addresses = [%q, %q]\n}\n%s", gone.Addr(), agent.Addr(), readMembers),
		Check:  resource.TestCheckResourceAttr("data.gossip_members.all", "observer", "n2"),
	})
}

// If the address comes from a resource of the same run, resources can be planned, and data sources
// return an error with advice.
func TestAccProviderUnknownAddress(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	config := fmt.Sprintf(`
resource "terraform_data" "agent" {
  input = %q
}
provider "gossip" {
  address = terraform_data.agent.output
}
`, agent.Addr())
	apply(t,
		resource.TestStep{Config: config + readMembers, ExpectError: saying("address is not known yet")},
		resource.TestStep{
			Config: config + "resource \"gossip_event\" \"e\" {\n  name = \"deploy\"\n}\n",
			Check:  resource.TestCheckResourceAttr("gossip_event.e", "fired_by", "n1"),
		},
	)
}

// A run that does not use the agent works without one.
func TestAccProviderDialsNobodyUnasked(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	apply(t, resource.TestStep{Config: provided(agent, "resource \"terraform_data\" \"x\" {}\n")})
	if n := agent.Calls("handshake"); n != 0 {
		t.Errorf("the agent was dialled %d times, want never", n)
	}
}
