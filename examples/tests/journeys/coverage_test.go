package journeys

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// coverage records which commands and messages the journeys have tested.
type coverage struct {
	mu                sync.Mutex
	Executed, Printed []string
	Skipped           []string // names of tests
}

// manual is the coverage of this process.
var manual coverage

func (m *coverage) add(c *cluster) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Executed = append(m.Executed, c.executed...)
	m.Printed = append(m.Printed, c.printed...)
}

// noteExecuted is for a script that has run without hosts.
func (m *coverage) noteExecuted(script string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Executed = append(m.Executed, script)
}

func (m *coverage) noteSkip(t *testing.T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t.Skipped() {
		m.Skipped = append(m.Skipped, t.Name())
	}
}

// save writes one line into a file, if there is one. All journeys must have ended.
func (m *coverage) save(file string) error {
	if file == "" {
		return nil
	}
	slices.Sort(m.Executed) // polls repeat their scripts
	m.Executed = slices.Compact(m.Executed)
	line, err := json.Marshal(m)
	return errors.Join(err, os.WriteFile(file, append(line, '\n'), 0o644))
}

// loadCoverage joins the lines that several processes have saved.
func loadCoverage(t *testing.T, file string) *coverage {
	lines, err := os.ReadFile(file)
	check(t, err)
	all := &coverage{}
	for line := range strings.Lines(string(lines)) {
		var one coverage
		check(t, json.Unmarshal([]byte(line), &one))
		all.Executed = append(all.Executed, one.Executed...)
		all.Printed = append(all.Printed, one.Printed...)
		all.Skipped = append(all.Skipped, one.Skipped...)
	}
	return all
}

// gaps returns the commands and messages that no journey has tested.
func (m *coverage) gaps(commands guide, messages []string) (gaps []string) {
	for _, command := range commands.missing(m.Executed) {
		gaps = append(gaps,
			"neither executed nor marked with <!-- Not executed by tests: REASON -->: "+command)
	}
	for _, message := range messages {
		if !slices.Contains(m.Printed, message) {
			gaps = append(gaps,
				fmt.Sprintf("a guide explains the problem %q, but no step expects it", message))
		}
	}
	return gaps
}

var notesFile = flag.String("notes", "", "the `file` in which all journeys have saved their coverage")

// TestJourneysCoverTheManual ends "make test-hosts".
func TestJourneysCoverTheManual(t *testing.T) {
	if *notesFile == "" {
		t.Attr("skip", "expected")
		t.Skip("needs the notes of all journeys")
	}
	all := loadCoverage(t, *notesFile)
	if len(all.Skipped) > 0 {
		t.Skip("these journeys were skipped:", all.Skipped)
	}
	for _, gap := range all.gaps(readGuide(t), messages(t)) {
		t.Error(gap)
	}
}

func TestCoverage(t *testing.T) {
	const command, message = "gossip status", "isolated"
	for _, tt := range []struct {
		processes []*coverage
		gap       string
	}{
		{[]*coverage{{Executed: []string{command}}, {Printed: []string{message}}}, ""},
		{[]*coverage{{Printed: []string{message}}}, command},
		{[]*coverage{{Executed: []string{command}}}, message},
	} {
		file := filepath.Join(t.TempDir(), "notes")
		var lines []byte
		for _, process := range tt.processes {
			check(t, process.save(file))
			line, err := os.ReadFile(file)
			check(t, err)
			lines = append(lines, line...)
		}
		check(t, os.WriteFile(file, lines, 0o644))

		gaps := strings.Join(loadCoverage(t, file).gaps(guide{{script: command}}, []string{message}), "\n")
		if (gaps == "") != (tt.gap == "") || !strings.Contains(gaps, tt.gap) {
			t.Errorf("got the gaps %q, want %q", gaps, tt.gap)
		}
	}
}
