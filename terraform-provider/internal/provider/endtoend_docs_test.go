package provider

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// source is the source of the provider, for examples without one.
const source = "terraform {\n  required_providers {\n    gossip = {\n      source = \"gossip/gossip\"\n    }\n  }\n}\n"

var example = regexp.MustCompile("(?ms)^```hcl\n(.*?)^```")

// Each example of the modules and of the guide's recipe is valid, and formatted as by terraform fmt.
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

	configs := map[string]string{}
	for _, page := range append(pages, filepath.Join(root, "docs", "guide", "deploy", "recipes.md")) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		examples := example.FindAllStringSubmatch(string(text), -1)
		if len(examples) == 0 {
			t.Errorf("%s has no example", page)
		}
		for i, e := range examples {
			name := fmt.Sprint(filepath.Base(filepath.Dir(page)), "/", filepath.Base(page), "/", i+1)
			configs[name] = strings.ReplaceAll(e[1], "github.com/gossip/gossip//modules", filepath.Join(root, "modules"))
		}
	}
	validateExamples(t, configs)
}

// reference is the folder of the provider's pages in the manual.
const reference = "../../../docs/reference/terraform/"

// firstBlock returns the complete plan of provider.md.
func firstBlock(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(reference + "provider.md")
	succeeds(t, err)
	return example.FindStringSubmatch(string(text))[1]
}

// Each block validates beside the first one of provider.md, unless the paragraph before it calls it
// an excerpt.
func TestBlocksCanBeCopied(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob(reference + "*.md")
	succeeds(t, err)
	first := firstBlock(t)

	configs := map[string]string{"first": first}
	for _, page := range append(pages, "../../../README.md", "../../README.md") {
		text, err := os.ReadFile(page)
		succeeds(t, err)
		for _, at := range example.FindAllSubmatchIndex(text, -1) {
			paragraphs := strings.Split(strings.TrimSpace(string(text[:at[0]])), "\n\n")
			block := string(text[at[2]:at[3]])
			if block != first && !strings.Contains(paragraphs[len(paragraphs)-1], "excerpt") {
				configs[fmt.Sprint(filepath.Base(page), "/", len(configs))] = first + "\n" + block
			}
		}
	}
	if len(configs) == 1 {
		t.Fatal("the pages have no other block")
	}
	validateExamples(t, configs)
}

// Nothing is added to the block. Only its address is replaced, because the test has no SSH server.
func TestFirstBlockApplies(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.Write(t, "main.tf", strings.Replace(firstBlock(t), "ssh://admin@edge", startFounder(t).RPCAddr(), 1))
	w.Run(t, "init")
	if out := w.Run(t, "apply", "-auto-approve"); strings.Contains(out, "Warning") || !strings.Contains(out, "1 added") {
		t.Errorf("the apply printed:\n%s", out)
	}
}

// validateExamples checks that each configuration is formatted and valid. Each becomes a module in
// the folder of its name, so that all share the runs of Terraform.
func validateExamples(t *testing.T, configs map[string]string) {
	t.Helper()
	w := newWorkspace(t)
	root := source
	for name, config := range configs {
		succeeds(t, os.MkdirAll(filepath.Join(w.Dir, name), 0o700))
		w.Write(t, filepath.Join(name, "main.tf"), config)
		if !strings.Contains(config, "required_providers") {
			w.Write(t, filepath.Join(name, "versions.tf"), source)
		}

		// Terraform validates a provider block only if something uses it.
		if strings.Contains(config, `provider "gossip"`) {
			w.Write(t, filepath.Join(name, "use.tf"), "data \"gossip_agent\" \"uses_provider\" {}\n")
		}

		// A module needs a value for each variable without a default. An unknown one fits each type.
		var arguments string
		for _, m := range variable.FindAllStringSubmatch(config, -1) {
			arguments += m[1] + " = terraform_data.unknown.output\n"
		}
		label := regexp.MustCompile(`\W`).ReplaceAllString(name, "_")
		root += fmt.Sprintf("module %q {\nsource = %q\n%s}\n", label, "./"+name, arguments)
	}
	w.Run(t, "fmt", "-check", "-diff", "-recursive")

	w.Write(t, "main.tf", root+`resource "terraform_data" "unknown" {}`)
	w.Run(t, "init")
	w.Run(t, "validate")
}

var variable = regexp.MustCompile(`(?m)^variable "(\w+)"`)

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

// The manual forbids secrets in entries, because each member can read them.
func TestNoExampleStoresASecretInAnEntry(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../examples/resources/gossip_entry/resource.tf")
	succeeds(t, err)
	if found := regexp.MustCompile(`(?i)password|token|secret`).Find(text); found != nil {
		t.Errorf("the example has a %s", found)
	}
}

// Each example on the pages is valid, except those that need Terraform 1.14.
func TestProviderExamples(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../examples/*/*/*.tf")
	if err != nil || len(files) == 0 {
		t.Fatal("there are no examples", err)
	}
	configs := map[string]string{}
	for _, file := range append(files, "../../examples/provider/provider.tf") {
		if strings.Contains(file, "/actions/") {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		configs[strings.TrimPrefix(file, "../../examples/")] = string(text)
	}
	validateExamples(t, configs)
}
