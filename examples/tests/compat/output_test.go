package compat

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

type mask struct {
	pattern     *regexp.Regexp
	replacement string
}

func newMask(pattern, replacement string) mask {
	return mask{regexp.MustCompile(`(?m)` + pattern), replacement}
}

var (
	// volatile matches values that differ between two runs or two builds of the same code.
	volatile = []mask{
		newMask(`\b127\.[1-9]\d*\.\d+\.\d+`, "IP"),
		newMask(`:\d+->`, ":PORT->"),
		newMask(`\d{4}-\d\d-\d\d([ T])\d\d:\d\d:\d\d`, "DATE${1}TIME"),
		newMask(`TIME\.\d+`, "TIME.FRACTION"),
		newMask(`^gossip \S+$`, "gossip VERSION"),
		newMask(`(^gossip-lbsync |Agent: |\tversion = |^Go: |[Cc]ommit:? )[\w.+-]+`, "${1}VERSION"),
		newMask(`(^Versions +)\S+`, "${1}VERSION"),
		newMask(`just now|\d+ ?\w+ ago`, "AGE"),
		newMask(`\(\d+ entries, last write`, "(N entries, last write"),
		newMask(`\S*/compat\d+`, "OTHERDIR"),
		newMask(`gossip1-[a-z2-7]+`, "INVITATION"),
		newMask(`\b[0-9a-f]{11}-[0-9a-f]{16}\b`, "STORE"),
		newMask(`\d{8}-\d{6}\.\d{3}`, "DATE-TIME"),
		newMask(`[\w+/]{43}=|[\w+/]{22}==|^[A-Z2-7]{26}$`, "SECRET"),
		newMask(`(\+013\+)\d+`, "${1}TAG"),
		newMask(`DS \d+ 13 2 [0-9A-F]{64}`, "DS TAG 13 2 DIGEST"),
		newMask(`((?:digest|hash|Created the key)(?: =)? )[0-9a-f]+`, "${1}HASH"),
		newMask(`(^|[Rr]ollout |Started |\(ID )[0-9a-f]{8}\b`, "${1}ID"),
		newMask(`process \w+@\d+`, "process ID"),
		newMask(`\d{10,}`, "SERIAL"),
		newMask(`rtt: [\d.]+`, "rtt: N"),

		// The counters of 'info', and what 'doctor' concludes from measurements.
		newMask(`^(\t\w+ = )[\d.]+$`, "${1}N"),
		newMask(`^\treplies_servfail = .*\n`, ""),
		newMask(`^  \w+ +(clock|load)  .*(\n +->.*)?`, "  LEVEL  $1  MEASUREMENT"),
	}
	duration = newMask(`\b(\d+(\.\d+)?(ns|µs|ms|s|m|h))+\b`, "DURATION")
	padding  = newMask(`(\S)   +`, "$1  ")
)

// normalise replaces the volatile values of a text. Their length decides the width of columns.
func normalise(text, dir string, constant bool) string {
	masked := strings.ReplaceAll(text, dir, "DIR")
	for _, m := range volatile {
		masked = m.apply(masked)
	}
	if !constant {
		masked = duration.apply(masked)
	}
	if masked == text {
		return text
	}
	return padding.apply(masked)
}

func (m mask) apply(text string) string { return m.pattern.ReplaceAllString(text, m.replacement) }

// script is a file of testdata with shell commands. testdata/output describes its format.
type script struct {
	file, dir string
	program   string // if set, the file must have each of its commands
	env       []string
	wrapper   []string          // the command that runs the shell, if any
	steps     map[string]func() // what happens at a line with a comment
}

// run returns the exit code of each command, and what it prints into a pipe.
func (c script) run(t *testing.T, b *build) surface {
	text, s := read(t, own("testdata", c.file)), surface{}
	for name := range b.help(t) {
		if b != tree && strings.HasPrefix(name, c.program+" ") && !regexp.MustCompile(`(?m)^`+name+`\s`).MatchString(text) {
			t.Errorf("testdata/%s lacks %s", c.file, name)
		}
	}
	for line := range strings.SplitSeq(text, "\n") {
		if step := c.steps[line]; step != nil {
			step()
			delete(c.steps, line)
		}
		if line == "" || line[0] == '#' {
			continue
		}
		_, comment, _ := strings.Cut(line, " # ")
		marked := func(word string) bool { return slices.Contains(matches(`(\w+)`, comment), word) }
		name := "(" + line + ")"
		if s[name+" exit code"] != "" {
			t.Fatalf("testdata/%s repeats %s; add a comment to it", c.file, line)
		}
		var r result
		args := slices.Concat(c.wrapper, []string{"sh", "-c", line})
		eventually(t, func() error {
			if r = run(t, c.dir, c.env, args[0], args[1:]...); marked("repeat") {
				return r.shows()
			}
			return nil
		})
		s[name+" exit code"] = fmt.Sprint(r.code)
		out := normalise(r.stdout, c.dir, marked("constant"))
		if marked("unordered") {
			out = strings.Join(slices.Sorted(strings.Lines(out)), "")
		}
		switch {
		case marked("code"):
		case marked("fields"):
			s[name] = extensibleText + out
		default:
			s[name] = exactText + out
		}
	}
	for line := range c.steps {
		t.Errorf("testdata/%s lacks the line %q", c.file, line)
	}
	return s
}

func TestOutput(t *testing.T) {
	guard(t, "output", func(t *testing.T, b *build) surface {
		hosts := populated(t, b, acceptTokens)
		h := hosts[0]
		write(t, h.dir, "import.json", `[{"key": "imported", "value": "eA=="}]`)
		return script{
			file: "output", program: gossip, dir: h.dir,
			env: append(h.scriptEnv(), "NOWHERE="+nowhere, "PEER="+hosts[1].bind(), "TESTDATA="+own("testdata"),
				"FIRSTKEY="+h.key, "KEY="+newKey(), "DNSKEY="+h.cli("dns", "keygen").ok(t)),
			steps: map[string]func(){
				"# After n1 and n2 have got the service shop": func() { addShop(hosts...) },
				"# After n3 and n4 have started with other stores. These files have their addresses.": func() {
					for _, name := range []string{"n3", "n4"} {
						write(t, h.dir, name, h.addConflict(name).rpc())
					}
				},
				"# After n2 has stopped": func() {
					hosts[1].stop()
					h.await("members -status=failed", "n2")
				},
			},
		}.run(t, b)
	})
}

func TestLbsyncOutput(t *testing.T) {
	guard(t, "lbsync-output", func(t *testing.T, b *build) surface {
		lb := newBalancer(t, b, 1, 2)
		var stop func()
		return script{
			file: "lbsync-output", program: lbsync, dir: lb.dir, env: []string{"PATH=" + b.bin + ":" + systemPath()},
			steps: map[string]func(){
				"# After the daemon has started": func() { stop = lb.start(b) },
				"# After the agent has stopped": func() {
					stop()
					lb.hosts[0].stop()
				},
			},
		}.run(t, b)
	})
}
