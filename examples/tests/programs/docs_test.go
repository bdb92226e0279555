package programs_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// documented finds calls of gossip and gossip-lbsync in a line of a code block.
	documented = regexp.MustCompile(`(?:^|&& |\$ |\$\(|sudo )\s*(?:bin/)?(gossip|gossip-lbsync) ([^|&)>#]+)`)
	makeTarget = regexp.MustCompile(`(?:^|&& |\$ )\s*make ([a-z-]+)`)
	// codeBlock also matches blocks of other languages, so that their end does not count as a start.
	codeBlock = regexp.MustCompile("(?ms)^ *```(?:(?:sh|console)?\n(.*?)|\\w+\n.*?)^ *```")
)

// TestDocumentedCommands checks the commands in the code blocks of the documentation: the
// subcommands, flags and make targets exist.
func TestDocumentedCommands(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	makefile := string(must(os.ReadFile("../Makefile"))(t))
	help := map[string]string{}
	pages := []string{"../README.md"}
	for _, pattern := range []string{"*.md", "guide/*.md", "guide/*/*.md", "reference/*.md", "reference/*/*.md"} {
		pages = append(pages, must(filepath.Glob("../docs/"+pattern))(t)...)
	}

	for _, page := range pages {
		for _, block := range codeBlock.FindAllStringSubmatch(string(must(os.ReadFile(page))(t)), -1) {
			for line := range strings.Lines(strings.ReplaceAll(block[1], "\\\n", " ")) {
				for _, m := range makeTarget.FindAllStringSubmatch(line, -1) {
					if !strings.Contains(makefile, "\n"+m[1]+":") {
						t.Errorf("%s: %q: the Makefile has no target %s", page, line, m[1])
					}
				}
				for _, m := range documented.FindAllStringSubmatch(line, -1) {
					own, _, _ := strings.Cut(m[2], " -- ") // the rest is for another program
					args := strings.Fields(own)
					command := []string{m[1], args[0]}
					if len(args) > 1 && (slices.Contains([]string{"dns", "failover", "kv", "rollout", "service", "token"}, args[0]) || args[1] == "init") {
						command = append(command, args[1])
					}
					name := strings.Join(command, " ")
					if help[name] == "" {
						r := must(s.Run(ctx, nil, command[0], append(command[1:], "-h")...))(t)
						if r.Code != 0 {
							t.Errorf("%s: %q: %s -h: exit code %d", page, line, name, r.Code)
						}
						help[name] = r.Stdout + r.Stderr
					}
					for _, arg := range args {
						flag, isFlag := strings.CutPrefix(arg, "-")
						flag, _, _ = strings.Cut(flag, "=")
						if isFlag && flag != "" && flag != "-" && !regexp.MustCompile(`(?m)^\s+-`+regexp.QuoteMeta(flag)+`\b`).MatchString(help[name]) {
							t.Errorf("%s: %q: the help of %s does not list -%s", page, line, name, flag)
						}
					}
				}
			}
		}
	}
	if len(help) < 10 {
		t.Errorf("found only %d commands", len(help))
	}
}

// TestNewSettingsGetAMode checks the commands that write a file for the agent. sudo keeps the umask of its
// user, and with 027, the agent could not read the file, and would not start.
func TestNewSettingsGetAMode(t *testing.T) {
	t.Parallel()
	written, found := regexp.MustCompile(`sudo tee (/etc/gossip/agent\.d/\S+)`), 0
	for _, pattern := range []string{"guide/*.md", "guide/*/*.md", "reference/*.md", "reference/*/*.md"} {
		for _, page := range must(filepath.Glob("../docs/" + pattern))(t) {
			for _, block := range fencedBlock.FindAllString(string(must(os.ReadFile(page))(t)), -1) {
				for _, m := range written.FindAllStringSubmatch(block, -1) {
					found++
					if !strings.Contains(block, "sudo chmod 644 "+m[1]) {
						t.Errorf("%s: add 'sudo chmod 644 %s'", page, m[1])
					}
				}
			}
		}
	}
	if found == 0 {
		t.Error("found no file")
	}
}

// TestModulesAreDocumented checks that the page of each Terraform module names all its variables
// and outputs.
func TestModulesAreDocumented(t *testing.T) {
	t.Parallel()
	declaration, found := regexp.MustCompile(`(?m)^(variable|output) "(\w+)"`), 0
	for _, file := range must(filepath.Glob("../modules/*/*.tf"))(t) {
		page := filepath.Join(filepath.Dir(file), "README.md")
		text := string(must(os.ReadFile(page))(t))
		for _, m := range declaration.FindAllStringSubmatch(string(must(os.ReadFile(file))(t)), -1) {
			found++
			if !strings.Contains(text, "`"+m[2]+"`") {
				t.Errorf("%s lacks the %s %s", page, m[1], m[2])
			}
		}
	}
	if found == 0 {
		t.Error("found no variable")
	}
}

// shellCommands returns the commands of the blocks marked sh, without comments and with continued lines joined.
func shellCommands(text string) []string {
	var commands []string
	for _, block := range regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```").FindAllStringSubmatch(text, -1) {
		code := strings.ReplaceAll(block[1], "\\\n", " ")
		for line := range strings.Lines(code) {
			line, _, _ = strings.Cut(line, "#")
			if line = strings.TrimSuffix(strings.TrimSpace(line), "&"); line != "" {
				commands = append(commands, line)
			}
		}
	}
	return commands
}

// TestLinks checks links between the documents: the file and the heading exist.
func TestLinks(t *testing.T) {
	t.Parallel()
	link := regexp.MustCompile(`\]\(([^)#:\s]*)(?:#([^)]*))?\)`)
	pages := map[string]string{}
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := d.Name(); d.IsDir() && (name == "testdata" || strings.HasPrefix(name, ".") && name != "..") {
			return filepath.SkipDir
		}
		if filepath.Ext(path) == ".md" {
			text, err := os.ReadFile(path)
			pages[path] = fencedBlock.ReplaceAllString(string(text), "")
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for path, text := range pages {
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			target := path
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(path), m[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s links to %s: %v", path, m[1], err)
			} else if m[2] != "" && !slices.Contains(anchors(pages[target]), m[2]) {
				t.Errorf("%s links to %s#%s, but there is no such heading", path, m[1], m[2])
			}
		}
	}
}

var fencedBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```$")

// anchors returns the anchors of a page: those that GitHub derives from its headings, and explicit ones.
func anchors(page string) (list []string) {
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(page, -1) {
		heading := regexp.MustCompile(`[^\p{L}\p{N} _-]`).ReplaceAllString(strings.ToLower(m[1]), "")
		list = append(list, strings.ReplaceAll(heading, " ", "-"))
	}
	for _, m := range regexp.MustCompile(`<a (?:id|name)="([^"]+)"`).FindAllStringSubmatch(page, -1) {
		list = append(list, m[1])
	}
	return list
}

// From version 3.3 on, HAProxy refuses a frontend with the name of a backend.
func TestFrontendsHaveTheirOwnNames(t *testing.T) {
	t.Parallel()
	frontend, found := regexp.MustCompile(`(?m)^ *frontend (\S+)$`), 0
	for _, pattern := range []string{"../docs/*/*.md", "../docs/*/*/*.md", "*/*.cfg", "*/*/*.cfg"} {
		for _, file := range must(filepath.Glob(pattern))(t) {
			text := string(must(os.ReadFile(file))(t))
			for _, m := range frontend.FindAllStringSubmatch(text, -1) {
				found++
				if strings.Contains(text, "backend "+m[1]+"\n") {
					t.Errorf("%s: a frontend and a backend have the name %s", file, m[1])
				}
			}
		}
	}
	if found < 5 {
		t.Errorf("found only %d frontends", found)
	}
}
