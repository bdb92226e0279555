package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// providerVersion is the version of the provider in the mirror.
const providerVersion = "0.1.0"

// Terraform is a working directory for Terraform or OpenTofu, which use the provider of the stage and download
// nothing.
type Terraform struct {
	Program string // path of terraform or tofu
	Dir     string
	stage   *Stage
	env     []string
}

// ErrNoTerraform reports that neither terraform nor tofu is on the PATH.
var ErrNoTerraform = errors.New("neither terraform nor tofu is on the PATH")

// FindTerraform returns the path of terraform or tofu.
func FindTerraform() (string, error) {
	for _, name := range []string{"terraform", "tofu"} {
		if program, err := exec.LookPath(name); err == nil {
			return program, nil
		}
	}
	return "", ErrNoTerraform
}

// Terraform creates a working directory with this main.tf.
func (s *Stage) Terraform(config string) (*Terraform, error) {
	program, err := FindTerraform()
	if err != nil {
		return nil, err
	}

	// Link the provider into a local mirror, under the registry names of Terraform and of OpenTofu.
	mirror := s.Path("mirror")
	for _, host := range []string{"registry.terraform.io", "registry.opentofu.org"} {
		dir := filepath.Join(mirror, host, "gossip", "gossip", providerVersion, runtime.GOOS+"_"+runtime.GOARCH)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, err
		}
		link := filepath.Join(dir, "terraform-provider-gossip_v"+providerVersion)
		if err := os.Symlink(s.Program("terraform-provider-gossip"), link); err != nil && !errors.Is(err, os.ErrExist) {
			return nil, err
		}
	}

	const cliConfig = "disable_checkpoint = true\nprovider_installation {\n  filesystem_mirror {\n    path = %q\n  }\n}\n"
	rc, err := s.Write("cli.tfrc", fmt.Sprintf(cliConfig, mirror))
	if err != nil {
		return nil, err
	}
	main, err := s.Write("terraform/main.tf", config)
	if err != nil {
		return nil, err
	}

	return &Terraform{
		Program: program,
		Dir:     filepath.Dir(main),
		stage:   s,
		env: []string{
			"TF_CLI_CONFIG_FILE=" + rc, "CHECKPOINT_DISABLE=1", "TF_IN_AUTOMATION=1", "TF_INPUT=0",
			// Remove settings of the caller.
			"TF_CLI_ARGS=-no-color", "TF_DATA_DIR=", "TF_WORKSPACE=", "TF_LOG=", "GOSSIP_RPC_ADDR=", "GOSSIP_RPC_AUTH=",
		},
	}, nil
}

// Name is "terraform" or "tofu".
func (t *Terraform) Name() string { return filepath.Base(t.Program) }

// Run runs a subcommand. An exit code other than 0 is not an error.
func (t *Terraform) Run(ctx context.Context, args ...string) (Result, error) {
	return t.stage.Run(ctx, t.env, t.Program, append([]string{"-chdir=" + t.Dir}, args...)...)
}

// Command returns the arguments with which the program env runs a subcommand.
func (t *Terraform) Command(args ...string) []string {
	return slices.Concat(t.env, []string{t.Program, "-chdir=" + t.Dir}, args)
}

// Must is like Run, but an exit code other than 0 is an error.
func (t *Terraform) Must(ctx context.Context, args ...string) (string, error) {
	r, err := t.Run(ctx, args...)
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("%s %s: exit code %d: %s",
			t.Name(), strings.Join(args, " "), r.Code, strings.TrimSpace(r.Stdout+r.Stderr))
	}
	return r.Stdout, err
}
