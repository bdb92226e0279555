package provider

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// source is the source of the provider, for examples without one.
const source = "terraform {\n  required_providers {\n    gossip = {\n      source = \"gossip/gossip\"\n    }\n  }\n}\n"

var example = regexp.MustCompile("(?ms)^```hcl\n(.*?)^```")

// Each example of the documentation is valid, and formatted as by terraform fmt.
func TestExamplesInDocs(t *testing.T) {
	t.Parallel()
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob(filepath.Join(modules, "*", "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"provider", "cluster", "events", "deploy", "data-sources"} {
		pages = append(pages, filepath.Join(root, "docs", "reference", "terraform", name+".md"))
	}

	for _, page := range append(pages, filepath.Join(root, "docs", "guide", "recipes.md")) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		examples := example.FindAllStringSubmatch(string(text), -1)
		if len(examples) == 0 {
			t.Errorf("%s has no example", page)
		}
		for _, e := range examples {
			name := filepath.Base(filepath.Dir(page)) + "/" + strings.TrimSpace(strings.SplitN(e[1], "{", 2)[0])
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				w := newWorkspace(t)
				config := strings.ReplaceAll(e[1], "github.com/gossip/gossip//modules", filepath.Join(root, "modules"))
				w.Write(t, "main.tf", config)
				w.Run(t, "fmt", "-check", "-diff")
				if !strings.Contains(config, "required_providers") {
					w.Write(t, "versions.tf", source)
				}
				w.Run(t, "init")
				w.Run(t, "validate")
			})
		}
	}
}

// The installation in docs/reference/terraform/install.md works: the provider is found without a CLI configuration,
// also after a rebuild, and with each configuration there. Only the home directory is replaced.
func TestInstallInDocs(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../docs/reference/terraform/install.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := func(language string) (out []string) {
		for _, m := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```").FindAllStringSubmatch(string(text), -1) {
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
		if out := w.Run(t, "init"); !strings.Contains(out, "gossip/gossip v0.9.0") {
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

// Terraform saves a change before its after_ events, so a failed action would not be repeated. The
// examples must not use these events.
func TestActionExamplesRepeatFailures(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../examples/actions/*/*.tf")
	if err != nil || len(files) == 0 {
		t.Fatal("there are no examples", err)
	}
	triggers := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, events := range regexp.MustCompile(`events\s*=\s*\[.*\]`).FindAllString(string(text), -1) {
			if triggers++; strings.Contains(events, "after_") {
				t.Errorf("%s: %s", file, events)
			}
		}
	}
	if triggers == 0 {
		t.Error("no example has a trigger")
	}
}

// Each example on the pages is valid, except those that need Terraform 1.14.
func TestProviderExamples(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../examples/*/*/*.tf")
	if err != nil || len(files) == 0 {
		t.Fatal("there are no examples", err)
	}
	for _, file := range append(files, "../../examples/provider/provider.tf") {
		if strings.Contains(file, "/actions/") {
			continue
		}
		t.Run(strings.TrimPrefix(file, "../../examples/"), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			w := newWorkspace(t)
			w.Write(t, "main.tf", string(text))
			w.Run(t, "fmt", "-check", "-diff")
			if !strings.Contains(string(text), "required_providers") {
				w.Write(t, "versions.tf", source)
			}
			w.Run(t, "init")
			w.Run(t, "validate")
		})
	}
}
