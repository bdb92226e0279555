package main

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// project has an agent with a library, two pages, a package with tests, and a suite of journeys.
// Each test notes its name in the file $RAN.
var project = map[string]string{
	".gitignore":     "bin\n",
	"go.mod":         "module sample\ngo 1.27\n",
	"docs/guide.md":  "guide",
	"docs/manual.md": "manual",
	"docs/unread.md": "unread",
	"docs/linked.md": "linked",
	"agent/main.go":  "package main\nimport \"sample/rule\"\nfunc main() { println(rule.Limit()) }\n",
	"rule/rule.go":   "package rule\nfunc Limit() int { return 1 }\n",
	"rule/rule_test.go": `package rule
import ("testing"; "sample/note")
func TestRule(t *testing.T) { note.Ran(t) }`,
	"note/note.go": `package note
import ("os"; "os/exec"; "testing")
func Ran(t *testing.T) { Shell(t, "echo "+t.Name()+" >>$RAN; echo "+t.Name()+" >>$GOSSIP_TEST_NOTES") }
func Shell(t *testing.T, script string) {
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil { t.Fatal(err, string(out)) }
}
func Is(t *testing.T, name string) bool { return os.Getenv(name) == t.Name() }`,
	"journeys/journeys_test.go": `//go:build long
package journeys
import ("os"; "testing"; "sample/note")
func TestAgent(t *testing.T) { begin(t); note.Shell(t, "$GOSSIP_BIN/agent") }
func TestGuide(t *testing.T) { begin(t); note.Shell(t, "cat ../docs/guide.md"); step("one") }
func TestLinks(t *testing.T) { begin(t); os.ReadFile("../docs/manual.md"); os.Stat("../docs/linked.md") }
func step(string) { _ = "of the guide" }
func begin(t *testing.T) {
	note.Ran(t)
	if note.Is(t, "FAIL") { t.Fatal("by chance") }
	if note.Is(t, "SKIP") { t.Skip("requires root") }
	if note.Is(t, "HANG") { note.Shell(t, "touch $RAN.hangs; sleep 60; touch $RAN.outlived") }
}`,
}

// longRun is a run of the project.
type longRun struct {
	*testing.T
	ran string
}

func newLongRun(t *testing.T) *longRun {
	if testing.Short() {
		t.Skip("starts go")
	}
	r := &longRun{t, filepath.Join(t.TempDir(), "ran")}
	t.Setenv("GOCACHE", strings.TrimSpace(r.shell("go env GOCACHE")))
	t.Chdir(t.TempDir())
	for name, value := range map[string]string{
		"XDG_CACHE_HOME": t.TempDir(), "RAN": r.ran, "RESUME": "", "GOWORK": "off", "GOFLAGS": "-trimpath -buildvcs=false",
		"PATH": r.programs("go git sh uname cat chmod find ls rm sed sleep touch wc"),
	} {
		t.Setenv(name, value)
	}

	for name, text := range project {
		r.check(os.MkdirAll(filepath.Dir(name), 0o755))
		r.check(os.WriteFile(name, []byte(text), 0o644))
	}
	r.shell("git init -q; " + commit)
	return r
}

// programs returns a folder with links to some programs. An installation on this machine must not
// repeat a part of the test.
func (r *longRun) programs(names string) string {
	dir := r.TempDir()
	for name := range strings.FieldsSeq(names) {
		program, err := exec.LookPath(name)
		r.check(err)
		r.check(os.Symlink(program, filepath.Join(dir, name)))
	}
	return dir
}

const commit = "git add -A; git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m change"

func (r *longRun) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *longRun) shell(script string) string {
	r.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		r.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// begin does what .ci/test does before the first part.
func (r *longRun) begin() *parts {
	r.Helper()
	// Files that are younger than two seconds make the go command open more than it needs.
	r.shell(`rm -f bin/test.json bin/test.notes bin/test.txt; : >$RAN; go build -o bin/test.bin/ ./agent
		find . -type f -newermt '-1 minute' ! -path './.git/*' -exec touch -d "-$(($$ % 1000 + 100)) seconds" {} +`)
	p, err := newParts("bin/test.json", io.Discard)
	r.check(err)
	return p
}

// run runs all parts, and returns the tests that have really run.
func (r *longRun) run() string {
	r.Helper()
	p := r.begin()
	r.check(p.command(r.Context(), "rule", []string{"go", "test", "-json", "-vet=off", "-count=1", "./rule"}))
	r.check(p.eachTest(r.Context(), "journeys", 3, "./journeys", nil))
	return r.words(r.ran)
}

func (r *longRun) words(file string) string {
	r.Helper()
	text, err := os.ReadFile(file)
	r.check(err)
	return strings.Join(slices.Sorted(strings.FieldsSeq(string(text))), " ")
}

func (r *longRun) expect(situation, want string) {
	r.Helper()
	if got := r.run(); got != want {
		r.Errorf("%s: got %q, want %q", situation, got, want)
	}
}

const journeys, all = "TestAgent TestGuide TestLinks", journeys + " TestRule"

func TestAChangeRepeatsThePartsThatReadIt(t *testing.T) {
	r := newLongRun(t)
	r.expect("the first run", all)

	for _, tt := range []struct{ change, script, want string }{
		{"a commit", commit, ""},
		{"a page that no test reads", "echo more >>docs/unread.md", ""},
		{"a page that a test reads", "echo more >>docs/manual.md", "TestLinks"},
		{"a page that a child process reads", "echo more >>docs/guide.md", "TestGuide"},
		{"a test of a package that the agent imports", "echo '// more' >>rule/rule_test.go", "TestRule"},
		{"a step of one journey", "sed -i 's/of the guide/of a page/' journeys/*.go", "TestGuide"},
		{"a step of all journeys", "sed -i 's/by chance/at random/' journeys/*.go", journeys},
		{"a line of the agent", "sed -i 's/return 1/return 2/' rule/rule.go", "TestAgent TestRule"},
		{"a package that the tests import", "echo '// more' >>note/note.go", all},
		{"a file whose existence a test checks", "rm docs/linked.md", all},
		{"a new program", `touch $PATH/haproxy; echo more >>docs/guide.md`, "TestGuide"},
		{"another version of that program", `echo 2 >$PATH/haproxy`, "TestGuide"},
	} {
		r.shell(tt.script)
		r.expect(tt.change, tt.want)
	}

	// Skipped parts count in the summary, and in the check across parts.
	results, err := load("bin/test.json")
	if notes := r.words("bin/test.notes"); err != nil || len(results) != 4 || notes != all {
		t.Errorf("the run has the results %v and the notes %q; error: %v", results, notes, err)
	}

	t.Setenv("GOSSIP_TEST_DEBIAN", "13")
	r.expect("a new setting", all)
}

func TestOnlyAPassIsRecorded(t *testing.T) {
	r := newLongRun(t)
	t.Setenv("FAIL", "TestAgent")
	t.Setenv("SKIP", "TestGuide")
	r.expect("the first run", all)
	if table := r.shell("cat bin/test.txt"); !strings.Contains(table, "journeys TestAgent (FAILED)\n") {
		t.Errorf("the table is:\n%s", table)
	}

	t.Setenv("FAIL", "")
	t.Setenv("SKIP", "")
	r.expect("after a failure and a skip", "TestAgent TestGuide")

	t.Setenv("RESUME", "0")
	t.Setenv("FAIL", "TestLinks")
	r.expect("RESUME=0", all)

	t.Setenv("RESUME", "")
	r.expect("a failure by chance after a pass", "TestLinks")
}

func TestAnInterruptedRunLosesOnlyItsPart(t *testing.T) {
	r := newLongRun(t)
	t.Setenv("HANG", "TestLinks")
	ctx, interrupt := context.WithCancel(t.Context())
	go func() {
		// The test that hangs has started, and the two others are in the table.
		for range time.Tick(10 * time.Millisecond) {
			if exec.Command("sh", "-c", "[ -e $RAN.hangs ] && [ $(wc -l <bin/test.txt) = 2 ]").Run() == nil || ctx.Err() != nil {
				interrupt()
				return
			}
		}
	}()
	if err := r.begin().eachTest(ctx, "journeys", 3, "./journeys", nil); err == nil {
		t.Error("the interrupted run has no error")
	}
	r.shell("[ ! -e $RAN.outlived ]")

	t.Setenv("HANG", "")
	r.expect("the next run", "TestLinks TestRule")
}

func TestWhatAPartSees(t *testing.T) {
	r := newLongRun(t)
	for _, tt := range []struct {
		name, part, change string
		repeats            bool
	}{
		{"git, and a page", "git log -1", "echo more >>docs/unread.md", true},
		{"git, and a commit", "git log -1", commit, true},
		{"a folder, and a new page", "ls docs", "touch docs/new.md", true},
		{"a folder, and a changed page", "ls docs", "echo more >>docs/new.md", false},
		{"the mode of a file", "cat docs/guide.md", "chmod +x docs/guide.md", true},
		{"an edit while the part runs", `cat docs/guide.md; echo $$ >>"$CHECKOUT/docs/guide.md"`, "true", true},
	} {
		t.Setenv("CHECKOUT", strings.TrimSpace(r.shell("pwd")))
		command := []string{"sh", "-c", tt.part + "; echo part >>$RAN"}
		r.check(r.begin().command(t.Context(), tt.name, command))
		r.shell(tt.change)
		r.check(r.begin().command(t.Context(), tt.name, command))
		if repeated := r.words(r.ran) == "part"; repeated != tt.repeats {
			t.Errorf("%s: repeated is %t", tt.name, repeated)
		}
	}
}
