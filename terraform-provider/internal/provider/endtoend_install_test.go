package provider

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The installation in docs/reference/terraform/install.md works: the provider is found without a CLI configuration,
// also after a rebuild, and with each configuration there. Only the home directory is replaced.
func TestInstallInDocs(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../docs/reference/terraform/install.md")
	if err != nil {
		t.Fatal(err)
	}
	// The tests of the release tool have the network mirror.
	_, byHand, _ := strings.Cut(string(text), "\n## Without a repository\n")
	blocks := func(language string) (out []string) {
		for _, m := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```").FindAllStringSubmatch(byHand, -1) {
			out = append(out, m[1])
		}
		return out
	}
	shell, configs := blocks("sh"), blocks("text")
	if len(shell) < 4 || !strings.Contains(shell[1], "providers lock") || len(configs) < 2 ||
		!strings.Contains(configs[0], "filesystem_mirror") || !strings.Contains(configs[1], "dev_overrides") {
		t.Fatalf("the page is another one than this test knows: %q, %q", shell, configs)
	}
	binary := requireTerraform(t)
	home := t.TempDir()
	checkout := filepath.Join(home, "gossip")
	if err := os.MkdirAll(filepath.Join(checkout, "bin"), 0o700); err != nil {
		t.Fatal(err)
	}
	program, err := builtProvider()
	if err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(checkout, "bin")
	plain := newWorkspace(t, "HOME="+home, "XDG_CONFIG_HOME=", "PATH="+bin+":"+os.Getenv("PATH"))
	plain.Configure(t, "")
	plain.Write(t, "main.tf", source+"data \"gossip_members\" \"all\" {}\n")
	for i, build := range [][]byte{content, append(content, "another build"...)} {
		// A file that this process has just written may still be open in one of its children, and
		// then cannot be executed.
		plain.Write(t, "build", string(build))
		plain.mustShell(t, `install build "$HOME/gossip/bin/terraform-provider-gossip"`)
		plain.mustShell(t, shell[0])
		if i > 0 {
			plain.mustShell(t, strings.Replace(shell[1], "terraform", binary.Path, 1))
		}
		plain.Run(t, "init")
		plain.Run(t, "validate")
	}
	t.Run("team", func(t *testing.T) {
		t.Parallel()
		testTeam(t, content, shell[2], shell[3])
	})
	t.Run("logins", func(t *testing.T) {
		t.Parallel()
		testXDGLogins(t, content)
	})
	t.Run("mirror", func(t *testing.T) {
		t.Parallel()
		w := newWorkspace(t)
		w.Configure(t, strings.ReplaceAll(configs[0], "/home/me", home))
		w.Write(t, "main.tf", source)
		if out := w.Run(t, "init"); !strings.Contains(out, "gossip/gossip v0.12.0") {
			t.Errorf("init did not install the provider of the mirror:\n%s", out)
		}
	})
	t.Run("override", func(t *testing.T) {
		t.Parallel()
		w := newWorkspace(t)
		config := strings.ReplaceAll(configs[1], "/home/me", home)
		w.Configure(t, strings.ReplaceAll(config, "registry.terraform.io", binary.Host())) // as the page says
		w.Write(t, "main.tf", source+"data \"gossip_members\" \"all\" {}\n")
		w.Run(t, "validate")
	})
}

const lockFile = ".terraform.lock.hcl"

// newMachine returns a fresh clone of a configuration with a module. Its user has an empty home
// folder, and this build of the provider in PATH.
func newMachine(t *testing.T, build []byte) *workspace {
	t.Helper()
	home := t.TempDir()
	w := newWorkspace(t, "HOME="+home, "PATH="+home+":"+os.Getenv("PATH"), "XDG_CONFIG_HOME="+home+"/config", "XDG_DATA_HOME=")
	w.Configure(t, "")
	w.Write(t, "main.tf", source+`module "part" { source = "./part" }`)
	w.Write(t, "build", string(build))
	w.mustShell(t, `mkdir part; touch part/main.tf; install build "$HOME/terraform-provider-gossip"; ln -s "$1" "$HOME/terraform"`)
	return w
}

// shell runs a script, in which $1 is the path of Terraform or OpenTofu.
func (w *workspace) shell(t *testing.T, script string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-eu", "-c", script, "sh", w.binary.Path)
	cmd.Dir = w.Dir
	cmd.Env = w.command(t).Env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (w *workspace) mustShell(t *testing.T, script string) {
	t.Helper()
	if out, err := w.shell(t, script); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// testTeam passes a lock file to machines with the same build, and with another one.
func testTeam(t *testing.T, build []byte, sharedSteps, ownSteps string) {
	t.Helper()
	author := newMachine(t, build)
	author.mustShell(t, ownSteps)
	lock, err := os.ReadFile(filepath.Join(author.Dir, lockFile))
	if err != nil {
		t.Fatal(err)
	}

	same := newMachine(t, build)
	same.Write(t, lockFile, string(lock))
	same.mustShell(t, sharedSteps)
	same.Run(t, "validate")

	other := newMachine(t, slices.Concat(build, []byte("another build")))
	other.Write(t, lockFile, string(lock))
	if out, err := other.shell(t, sharedSteps); err == nil || !strings.Contains(out, "checksums") {
		t.Fatalf("another build was not rejected: %v\n%s", err, out)
	}
	other.mustShell(t, "rm -r .terraform\n"+ownSteps)
	other.Run(t, "validate")
}

// testXDGLogins checks that the provider is found without ~/.terraform.d, which would hide logins.
func testXDGLogins(t *testing.T, build []byte) {
	t.Helper()
	w := newMachine(t, build)
	w.mustShell(t, `mkdir -p "$XDG_CONFIG_HOME/opentofu"
		echo {} >"$XDG_CONFIG_HOME/opentofu/credentials.tfrc.json"
		terraform-provider-gossip install
		test ! -e "$HOME/.terraform.d"
		terraform init`)
	if w.binary.Tofu {
		w.mustShell(t, `TF_CLI_CONFIG_FILE= TF_LOG=info terraform version 2>&1 | grep opentofu/credentials.tfrc.json`)
	}

	// Once the usual folder exists, it is searched first, so it must get the next build.
	w.mustShell(t, `mkdir -p "$HOME/.terraform.d"; terraform-provider-gossip install; test -d "$HOME/.terraform.d/plugins"`)
}
