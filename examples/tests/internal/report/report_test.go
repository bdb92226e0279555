package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const sample = `package sample

import (
	"os"
	"testing"
)

func TestGood(t *testing.T)  {}
func TestRoot(t *testing.T)  { t.Log("first"); t.Skip("requires root") }
func TestKnown(t *testing.T) { t.Attr("skip", "expected"); t.Skip("known fault") }
func TestExit(t *testing.T)  { t.Log("last words"); os.Exit(3) }
func TestSlow(t *testing.T)  { if testing.Short() { t.Skip("slow") } }
func TestFlaky(t *testing.T) { if testing.Short() { t.Error("by chance") } }
func TestBad(t *testing.T) {
	t.Run("inner", func(t *testing.T) {
		t.Error("the cause")
		for range 1000 { t.Log("noise") }
	})
}
`

func TestRunsOfGo(t *testing.T) {
	if testing.Short() {
		t.Skip("starts go")
	}
	t.Chdir(t.TempDir())
	t.Setenv("GOWORK", "off")
	for name, text := range map[string]string{
		"go.mod":         "module sample\ngo 1.27\n",
		"sample_test.go": sample,
		"broken_test.go": "//go:build broken\n\npackage sample\nvar _ = missing\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		commands       string // arguments of go test
		strict, passes bool
		want           string
	}{
		{"-run Good|Root", false, true, `1  requires root \(TestRoot\)\s+1 passed, 0 failed, 1 skipped`},
		{"-run Good|Root", true, false, `skipped: requires root.*FAILED: sample TestRoot\n$`},
		{"-run Known", true, true, `known fault.*0 failed, 1 skipped`},
		{"-short -run Root", true, true, `requires root.*1 skipped`},
		{"-short -run Root; -run Root", true, false, `FAILED: sample TestRoot\n$`},
		{"-short -run Slow; -run Slow", true, true, `Slowest:.*TestSlow.*1 passed, 0 failed, 0 skipped`},
		{"-short -run Flaky; -run Flaky", false, false, `by chance.*0 passed, 1 failed`},
		{"-run Bad", false, false, `the cause.*more lines.*1 failed.*\)\nFAILED: sample TestBad/inner\n$`},
		{"-run Exit", false, false, `last words.*FAILED: sample TestExit\n$`},
		{"-tags broken", false, false, `undefined: missing.*FAILED: sample\n$`},
		{"-count=many", false, false, `invalid value.*FAILED: go test -json\n$`},
	} {
		file := filepath.Join(t.TempDir(), "results")
		for args := range strings.SplitSeq(tt.commands, ";") {
			if _, err := run(exec.Command("go", strings.Fields("test -json -vet=off "+args)...), file, io.Discard); err != nil {
				t.Fatal(err)
			}
		}
		results, err := load(file)
		if err != nil {
			t.Fatal(err)
		}
		var summary strings.Builder
		passes := summarize(&summary, results, tt.strict)
		if passes != tt.passes || !regexp.MustCompile("(?s)"+tt.want).MatchString(summary.String()) {
			t.Errorf("%+v: passes is %t, with the summary:\n%s", tt, passes, &summary)
		}
	}
}

// onPrint calls itself for each line of progress.
type onPrint func()

func (f onPrint) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

func TestFailureIsSavedWhenItIsPrinted(t *testing.T) {
	if _, err := exec.LookPath("echo"); err != nil {
		t.Skip(err)
	}
	const events = `{"Action": "output", "Test": "TestBad", "Output": "the cause"}
{"Action": "fail", "Test": "TestBad"}`
	file := filepath.Join(t.TempDir(), "results")
	var saved []result
	_, err := run(exec.Command("echo", events), file, onPrint(func() {
		if saved == nil {
			saved, _ = load(file)
		}
	}))
	if err != nil || len(saved) != 1 || saved[0].Output != "the cause" {
		t.Errorf("during the run, the file has %+v; error: %v", saved, err)
	}
}

func TestCrashAfterPassedTestIsKept(t *testing.T) {
	var last result
	c := newCollector(io.Discard, false, func(r result) { last = r })
	for _, e := range []event{
		{testID: testID{"p", "TestGood"}, Action: "output", Output: "its log\n"},
		{testID: testID{"p", "TestGood"}, Action: "output", Output: "--- PASS: TestGood (0.05s)\n"},
		{testID: testID{"p", "TestGood"}, Action: "output", Output: "panic: of another test\n"},
		{testID: testID{"p", "TestGood"}, Action: pass},
		{testID: testID{Package: "p"}, Action: fail},
	} {
		c.add(e)
	}
	if !last.failed() || last.Output != "panic: of another test\n" {
		t.Errorf("the result of the package is %+v", last)
	}
}
