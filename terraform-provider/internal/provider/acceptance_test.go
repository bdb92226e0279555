//go:build long

package provider

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-version"
	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
	"github.com/hashicorp/terraform-plugin-testing/tfversion"
)

// The tests in acceptance_*_test.go use terraform-plugin-testing, and require TF_ACC=1. They have the
// build tag long, because that library starts Terraform about ten times for each step, and is slow
// to compile. They test how Terraform treats the provider. For a rule of the provider, use [core].

// inProcess prepares the environment for tests that run the provider in the test process.
var inProcess = sync.OnceValue(func() error {
	b, err := findTerraform()
	if err != nil {
		return err
	}
	config := filepath.Join(testDir, "cli.tfrc")
	if err := os.WriteFile(config, []byte(cliConfig(testDir)), 0o600); err != nil {
		return err
	}
	return errors.Join(
		os.Setenv("TF_ACC_TERRAFORM_PATH", b.Path),
		os.Setenv("TF_ACC_PROVIDER_HOST", b.Host()),
		os.Setenv("TF_ACC_PROVIDER_NAMESPACE", "hashicorp"),
		os.Setenv("TF_CLI_CONFIG_FILE", config),
		os.Setenv("CHECKPOINT_DISABLE", "1"),
	)
})

// runCase runs a test case with Terraform, and with the provider in this process.
func runCase(t *testing.T, c resource.TestCase) {
	t.Helper()
	requireTerraform(t)
	if err := inProcess(); err != nil {
		t.Fatal(err)
	}
	resource.Test(t, c)
}

var factories = map[string]func() (tfprotov6.ProviderServer, error){
	"gossip": providerserver.NewProtocol6WithError(New("test")()),
}

// apply is runCase for steps that need no other provider.
func apply(t *testing.T, steps ...resource.TestStep) {
	t.Helper()
	runCase(t, resource.TestCase{ProtoV6ProviderFactories: factories, Steps: steps})
}

// applyFrom is apply for steps that need at least this version of Terraform.
func applyFrom(t *testing.T, least *version.Version, steps ...resource.TestStep) {
	t.Helper()
	runCase(t, resource.TestCase{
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

func planned(action plancheck.ResourceActionType, address string) resource.ConfigPlanChecks {
	return resource.ConfigPlanChecks{PreApply: []plancheck.PlanCheck{plancheck.ExpectResourceAction(address, action)}}
}

// notKept checks that the state contains none of the texts.
func notKept(texts ...string) resource.TestCheckFunc {
	return func(s *terraform.State) error {
		for _, text := range texts {
			if strings.Contains(s.String(), text) {
				return errors.New("the state holds a key")
			}
		}
		return nil
	}
}

func errorf(format string, args ...any) error { return fmt.Errorf(format, args...) }

// verify makes a check of the cluster a check of a step.
func verify(check func() error) resource.TestCheckFunc {
	return func(*terraform.State) error { return check() }
}
