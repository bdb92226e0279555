package compat

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestStatedDefaults compares the values that help texts and tables of the manual give as defaults.
// Descriptions such as "the host name" may change.
func TestStatedDefaults(t *testing.T) {
	flagLine := regexp.MustCompile(`(?m)^  (-[a-z][\w-]*).*(?:\n {6,}\S.*)*`)
	guard(t, "stated-defaults", func(t *testing.T, b *build) surface {
		s := surface{}
		for name, help := range b.help(t) {
			if strings.HasPrefix(name, lbsync) {
				name = lbsync // a flag has the same default in all commands
			}
			for _, m := range flagLine.FindAllStringSubmatch(help, -1) {
				values := matches(`(?:\(default|;\s+default|without a TIME, at most) ([^)\n]+)`, m[0])
				if values != nil && !strings.HasPrefix(values[0], "the ") {
					s[name+" "+m[1]] = values[0]
				}
			}
		}
		s.addTable("setting", b.documented(t, "| key | flag | type |"), 0, 3)
		s.addTable("lbsync", b.documented(t, "| block | key |"), 1, 2)
		s.addDefinitions(b.documented(t, "| field | default |"))
		s.addTable("site", b.documented(t, "| key in `site` |"), 0, 1)
		for _, name := range []string{"gossip agent -bind", "setting retry_interval", "lbsync wait add"} {
			if b != tree && s[name] == "" {
				t.Errorf("did not find the default of %q; repair the extractor", name)
			}
		}
		return s
	})
}

// addDefinitions adds the fields of services and checks. A field that both have, such as id, gets
// both defaults, whichever table comes first in the manual.
func (s surface) addDefinitions(rows [][]string) {
	defaults := map[string][]string{}
	for _, row := range rows {
		fields := surface{}
		fields.addTable("definition", [][]string{row}, 0, 1)
		for name, value := range fields {
			defaults[name] = append(defaults[name], value)
		}
	}

	for name, values := range defaults {
		slices.Sort(values)
		s[name] = strings.Join(values, " ")
	}
}

// addTable adds the literal values in the defaults of each key. A column before the keys names
// their block, and is empty if that is the same as above.
func (s surface) addTable(prefix string, rows [][]string, keyColumn, defaultColumn int) {
	block := ""
	for _, row := range rows {
		if keyColumn > 0 && strings.TrimSpace(row[0]) != "" {
			block = " " + matches(`(\w+)`, row[0])[0]
		}
		keys, defaults := matches(quotedName, row[keyColumn]), strings.Split(row[defaultColumn], ",")
		if len(keys) != len(defaults) {
			defaults = []string{row[defaultColumn]}
		}
		for i, text := range defaults {
			if values := matches("(`[^`]*`|^ \\d+ $)", text); values != nil && keys != nil {
				s[prefix+block+" "+keys[i]] = strings.TrimSpace(strings.Join(values, " "))
			}
		}
	}
}

// TestDefaults compares the defaults that the programs use: those of all flags, of the agent's
// settings, and of a minimal configuration of gossip-lbsync. No command prints them, so the test
// builds the programs with additions from testdata/probe.
func TestDefaults(t *testing.T) {
	guard(t, "defaults", func(t *testing.T, b *build) surface {
		dir, s := tempDir(t), surface{}
		write(t, dir, "lbsync.hcl", read(t, own("testdata", "probe", "lbsync.hcl")))
		write(t, dir, "template", "")
		programs := map[string]string{
			gossip: b.buildProbe(t, dir, "agent/cmd/gossip"),
			lbsync: b.buildProbe(t, dir, "lbsync/cmd/gossip-lbsync"),
		}
		for name := range b.help(t) {
			words := strings.Fields(name)
			r := run(t, dir, nil, programs[words[0]], append(words[1:], "-h")...)
			for _, line := range matches(`(?m)^default (.*)`, r.ok(t, "\ndefault ")) {
				key, value, _ := strings.Cut(strings.ReplaceAll(line, dir, "DIR"), " = ")
				s[words[0]+" "+key] = value
			}
		}
		for _, name := range []string{
			"gossip kv verify -wait", "gossip Config.RetryInterval", "gossip-lbsync gossip-lbsync -for",
			"gossip-lbsync Config.Services[web].Wait.add",
		} {
			if b != tree && s[name] == "" {
				t.Errorf("did not find the default of %q; repair the probe", name)
			}
		}
		return s
	})
}

// buildProbe builds a program that prints its defaults when it exits. An overlay leaves the source
// unchanged.
func (b *build) buildProbe(t *testing.T, dir, path string) string {
	source, program := filepath.Join(b.src, path), filepath.Base(path)
	moduleDir, _, _ := strings.Cut(path, "/")
	internalDir := filepath.Join(b.src, moduleDir, "internal")
	overlay := map[string]string{
		filepath.Join(internalDir, "compat", "probe", "probe.go"): own("testdata", "probe", "probe.go"),
		filepath.Join(source, "probe_settings.go"):                own("testdata", "probe", program+".go"),
	}

	// Package main and internal/cli create flags, or end the program.
	files, err := filepath.Glob(filepath.Join(source, "*.go"))
	must(t, err)
	frame, err := filepath.Glob(filepath.Join(internalDir, "cli", "*.go"))
	must(t, err)

	modulePath := matches(`(?m)^module (\S+)`, read(t, filepath.Join(b.src, moduleDir, "go.mod")))[0]
	importProbe := fmt.Sprintf("\nimport %q\nimport ", modulePath+"/internal/compat/probe")
	hooks := strings.NewReplacer(
		"flag.NewFlagSet(", "probe.Flags(flag.NewFlagSet)(",
		"os.Exit(", "probe.Exit(os.Exit, probeSettings)(",
	)
	for i, file := range append(files, frame...) {
		text := read(t, file)
		if hooked := hooks.Replace(text); hooked != text {
			hooked = strings.Replace(hooked, "\nimport ", importProbe, 1)
			overlay[file] = write(t, dir, fmt.Sprintf("%s-%d.go", program, i), hooked)
		}
	}

	built := filepath.Join(dir, program)
	cmd := exec.Command("go", "build", "-ldflags=-s -w", "-o", built,
		"-overlay", write(t, dir, "overlay.json", encode(t, object{"Replace": overlay})), "./"+path)
	cmd.Dir, cmd.Env = b.src, goEnv(b.src)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("cannot build %s with testdata/probe: %v\n%s", program, err, out)
	}
	return built
}
