package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/resume"
)

// parts runs parts of a long run, and skips those that have passed with the same inputs, unless
// RESUME is 0. Package resume explains how it knows them.
//
// The files of a run have the name of its results, such as bin/test-hosts.json, with other endings:
//
//	.bin    the folder with the programs under test, which a part sees as bin
//	.txt    the table of parts and times
//	.notes  what the parts have written into the file $GOSSIP_TEST_NOTES, for a check across parts
type parts struct {
	results   string
	progress  io.Writer
	records   resume.Records
	mayResume bool

	tree     *resume.Tree
	contents resume.Facts // a part depends on those that it opens
	common   resume.Facts // each part depends on all of these
}

// part is one command.
type part struct {
	name string
	// known are inputs that are not opened while the command runs, such as its arguments.
	known resume.Facts
	// compiled are the files that were opened for the command before it ran.
	compiled resume.Facts
	folder   string // where the command runs
	command  []string
}

// runParts does the work of -part.
func runParts(name string, each int, results string, args []string) error {
	// An interrupted part must end in order, so that its copy of the tree is deleted.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()

	p, err := newParts(results, os.Stdout)
	if err != nil {
		return err
	}
	if each > 0 {
		return p.eachTest(ctx, name, each, args[0], args[1:])
	}
	return p.command(ctx, name, args)
}

// newParts reads the tree in the working directory, and the facts of the machine.
func newParts(results string, progress io.Writer) (*parts, error) {
	cache, err := cacheDir()
	if err != nil {
		return nil, err
	}
	p := &parts{
		results: results, progress: progress,
		records: resume.Records(filepath.Join(cache, "passed")), mayResume: os.Getenv("RESUME") != "0",
	}

	if p.tree, err = resume.ReadTree("."); err != nil {
		return nil, err
	}
	if err := p.tree.AddPrograms(p.file(".bin")); err != nil {
		return nil, err
	}
	machine, err := resume.Machine(cache)
	if err != nil {
		return nil, err
	}
	p.contents = p.tree.Contents()
	p.common = resume.Join(machine, p.tree.Names())
	return p, nil
}

// cacheDir returns the folder that the scripts in .ci use on all systems.
func cacheDir() (string, error) {
	if cache := os.Getenv("XDG_CACHE_HOME"); cache != "" {
		return filepath.Join(cache, "gossip"), nil
	}
	home, err := os.UserHomeDir()
	return filepath.Join(home, ".cache", "gossip"), err
}

func (p *parts) file(ending string) string { return strings.TrimSuffix(p.results, ".json") + ending }

// command runs or skips a command as one part.
func (p *parts) command(ctx context.Context, name string, command []string) error {
	one := part{name: name, known: commandFact(command), command: command}
	if skipped, err := p.skip(one); skipped || err != nil {
		return err
	}
	_, err := p.execute(ctx, one)
	return err
}

func commandFact(command []string) resume.Facts {
	return resume.Facts{"the command": fmt.Sprintf("%q", command)}
}

// skip reports whether a part has passed with its present inputs. It then adds what the part left to
// the files of the run.
func (p *parts) skip(one part) (bool, error) {
	record, found := p.records.Load(one.name)
	if !found || !p.mayResume {
		return false, nil
	}
	if changed := record.Facts.Changed(resume.Join(p.common, p.contents, one.known)); len(changed) > 0 {
		fmt.Fprintf(p.progress, "test: repeating %s, because of %s%s\n", one.name, changed[0], more(len(changed)-1))
		return false, nil
	}

	fmt.Fprintf(p.progress, "test: skipping %s, which has passed with the same inputs\n", one.name)
	var results []result
	if err := json.Unmarshal(record.Results, &results); err != nil {
		return false, fmt.Errorf("record of %s: %w", one.name, err)
	}
	return true, errors.Join(
		appendResults(p.results, results...),
		appendText(p.file(".notes"), record.Notes),
		p.addRow(one.name+" (passed before)", 0))
}

// addRow adds a detail to the table of .ci/parts. The next row there has the CPU time.
func (p *parts) addRow(text string, wall time.Duration) error {
	return appendText(p.file(".txt"), fmt.Sprintf("%6.0f s %10s    %s\n", wall.Seconds(), "", text))
}

func more(changes int) string {
	if changes == 0 {
		return ""
	}
	return fmt.Sprintf(" and %d more", changes)
}

// execute runs a part, and records it if it has passed.
func (p *parts) execute(ctx context.Context, one part) (passed bool, err error) {
	// If the part fails by chance, the next run must not fall back on an earlier pass.
	if err := p.records.Forget(one.name); err != nil {
		return false, err
	}
	seen, err := p.observe(ctx, one.folder, one.command)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(seen.results, result.failed) {
		return false, nil
	}
	if err := appendText(p.file(".notes"), seen.notes); err != nil {
		return false, err
	}

	// A test that lacked root or a program has shown nothing.
	if slices.ContainsFunc(seen.results, result.skippedUnexpectedly) {
		return true, nil
	}
	results, err := json.Marshal(seen.results)
	if err != nil {
		return false, err
	}
	facts := resume.Join(p.common, one.known, one.compiled, seen.opened)
	return true, p.records.Save(one.name, resume.Record{Facts: facts, Results: results, Notes: seen.notes})
}

// observation is what a command has done.
type observation struct {
	results []result
	opened  resume.Facts
	notes   string
}

// observe runs a command in a folder of a new copy of the tree.
func (p *parts) observe(ctx context.Context, folder string, command []string) (observation, error) {
	private, err := p.tree.Copy()
	if err != nil {
		return observation{}, err
	}
	defer func() { _ = os.RemoveAll(private.Dir) }()

	bin := filepath.Join(private.Dir, "bin")
	notesFile := filepath.Join(bin, "notes")
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cancelWithChildren(cmd)
	cmd.Dir = filepath.Join(private.Dir, folder)
	cmd.Env = append(cmd.Environ(), "GOSSIP_BIN="+bin, "GOSSIP_TEST_NOTES="+notesFile)
	results, runErr := run(cmd, p.results, p.progress)

	opened, watchErr := private.Opened(p.contents)
	notes, notesErr := os.ReadFile(notesFile)
	if errors.Is(notesErr, fs.ErrNotExist) {
		notesErr = nil
	}
	return observation{results, opened, string(notes)}, errors.Join(runErr, watchErr, notesErr, context.Cause(ctx))
}
