package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
)

// The actions with which a test ends.
const (
	pass = "pass"
	fail = "fail"
	skip = "skip"
)

// testID names a test or a subtest. Without Test, it names a package.
type testID struct{ Package, Test string }

func (id testID) String() string {
	folder := strings.TrimPrefix(id.Package, "github.com/gossip/gossip/")
	return strings.TrimSpace(folder + " " + id.Test)
}

// event is a line of "go test -json".
type event struct {
	testID
	Action      string
	Elapsed     float64
	Output      string
	Key, Value  string // of t.Attr
	ImportPath  string // replaces Package in the output of the compiler
	FailedBuild string
}

// result is the end of a test, or a failure of a package or command.
type result struct {
	testID
	Action    string
	Seconds   float64
	Output    string `json:",omitempty"`
	Expected  bool   `json:",omitempty"` // the skip does not fail CI
	Shortened bool   `json:",omitempty"` // the test has more cases without -short
}

func (r result) failed() bool { return r.Action == fail }

func (r result) skippedUnexpectedly() bool { return r.Action == skip && !r.Expected }

// running is a test or package that has not ended.
type running struct {
	output       strings.Builder
	paused       bool
	concluded    bool // it has printed that it passes or is skipped
	skipExpected bool
	shortened    bool
}

// collector turns the output of a command into results, and prints a line for each package.
type collector struct {
	progress io.Writer
	short    bool   // the command has -short, so all skips are expected
	partial  []byte // the beginning of the next line
	running  map[testID]*running
	text     strings.Builder // the lines that are no events
	save     func(result)
}

func newCollector(progress io.Writer, short bool, save func(result)) *collector {
	return &collector{progress: progress, short: short, save: save, running: map[testID]*running{}}
}

func (c *collector) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		c.partial = append(c.partial, part...)
		if bytes.HasSuffix(part, []byte("\n")) {
			c.flush()
		}
	}
	return len(p), nil
}

// flush handles the buffered line. A line that is no event is printed as it is.
func (c *collector) flush() {
	line := c.partial
	c.partial = nil
	var e event
	if json.Unmarshal(line, &e) == nil && e.Action != "" {
		c.add(e)
		return
	}
	c.text.Write(line)
	fmt.Fprintf(c.progress, "%s", line)
}

// add applies an event to the test or package that it names. It collects the output, without the
// progress lines of go test, and reports the result when the test or package ends.
func (c *collector) add(e event) {
	id := testID{cmp.Or(e.Package, e.ImportPath), e.Test}
	if c.running[id] == nil {
		c.running[id] = &running{}
	}
	test := c.running[id]

	switch e.Action {
	case "output", "build-output":
		c.addOutput(e, test)
	case "pause", "cont":
		test.paused = e.Action == "pause"
	case "attr":
		switch e.Key {
		case "skip":
			test.skipExpected = e.Value == "expected"
		case "short":
			test.shortened = e.Value == "shortened"
		}
	case pass, fail, skip:
		delete(c.running, id)
		if e.Test == "" {
			c.endPackage(e, test.output.String())
		} else {
			c.endTest(e, test)
		}
	}
}

// addOutput keeps a line that a test or package has printed, unless it only reports progress.
func (c *collector) addOutput(e event, test *running) {
	// Go attributes the crash of a parallel test to the test that has ended last. So output after
	// the end of a test goes to its package.
	if test.concluded {
		e.Test = ""
		c.add(e)
		return
	}

	if strings.HasPrefix(e.Output, "--- PASS") || strings.HasPrefix(e.Output, "--- SKIP") {
		test.concluded = e.Test != "" // a package keeps collecting output
		return
	}
	if !strings.HasPrefix(e.Output, "=== ") {
		test.output.WriteString(e.Output)
	}
}

func (c *collector) endTest(e event, test *running) {
	r := result{testID: e.testID, Action: e.Action, Seconds: e.Elapsed, Shortened: test.shortened}
	if e.Action != pass {
		r.Output = test.output.String()
		r.Expected = c.short || test.skipExpected
	}
	c.save(r)
	if r.failed() {
		fmt.Fprintf(c.progress, "FAIL %6.1f s  %s\n", e.Elapsed, e.testID)
	}
}

// endPackage prints the line of a package. If it has failed, it saves that with any output of the
// compiler, and fails the tests that were still running.
func (c *collector) endPackage(e event, output string) {
	if e.Action == pass {
		fmt.Fprintf(c.progress, "ok   %6.1f s  %s\n", e.Elapsed, e.testID)
	}
	if e.Action != fail {
		return
	}

	fmt.Fprintf(c.progress, "FAIL %6.1f s  %s\n", e.Elapsed, e.testID)
	if build := c.running[testID{Package: e.FailedBuild}]; build != nil {
		output = build.output.String() + output
	}
	// After a timeout or a panic, go test reports no result for the tests in progress. Count them as
	// failed, except for paused tests, which were only waiting for their turn.
	for id, test := range c.running {
		if id.Package == e.Package && !test.paused {
			test.output.WriteString("the test has not ended\n")
			c.endTest(event{testID: id, Action: fail}, test)
		}
	}
	c.save(result{testID: e.testID, Action: fail, Output: output})
}
