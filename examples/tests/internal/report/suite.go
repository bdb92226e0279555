package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/resume"
)

// longTag adds the tests that only long runs have.
const longTag = "long"

// eachTest makes a part of each test of a package, and runs several at a time. Each has a process of
// its own, which gets the flags.
func (p *parts) eachTest(ctx context.Context, name string, parallel int, folder string, flags []string) error {
	suite, err := p.tree.Suite(folder, []string{longTag})
	if err != nil {
		return err
	}
	if len(suite.Tests) == 0 {
		return fmt.Errorf("%s has no tests", folder)
	}
	// A long test that starts last leaves the machine idle. Those with much code tend to be long.
	tests := slices.SortedStableFunc(slices.Values(suite.Tests), func(a, b string) int {
		return cmp.Compare(suite.Size(b), suite.Size(a))
	})

	var due []part
	for _, test := range tests {
		args := append([]string{"-test.run", "^" + test + "$"}, flags...)
		one := part{name: name + " " + test, known: resume.Join(commandFact(args), suite.Code(test)), folder: folder, command: args}
		skipped, err := p.skip(one)
		if err != nil {
			return err
		}
		if !skipped {
			due = append(due, one)
		}
	}
	if len(due) == 0 {
		return nil
	}
	return p.compileAndExecute(ctx, suite, parallel, due)
}

// compileAndExecute runs parts whose commands are the arguments for the tests of a package.
func (p *parts) compileAndExecute(ctx context.Context, suite *resume.Suite, parallel int, due []part) error {
	dir, err := os.MkdirTemp("", "gossip-suite-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	// Some tests start themselves as another user.
	if err := os.Chmod(dir, 0o755); err != nil {
		return err
	}

	folder := path.Clean(due[0].folder)
	program := filepath.Join(dir, path.Base(folder)+".test")
	build, err := p.observe(ctx, folder, []string{"go", "test", "-c", "-vet=off", "-tags", longTag, "-o", program})
	if err != nil || slices.ContainsFunc(build.results, result.failed) {
		return err
	}

	start := []string{"go", "tool", "test2json", "-t", "-p", folder, program, "-test.v=test2json", "-test.paniconexit0"}
	errs := make([]error, len(due))
	slots := make(chan struct{}, parallel)
	var running sync.WaitGroup
	for i, one := range due {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		one.compiled = suite.Dependencies(build.opened)
		one.command = slices.Concat(start, one.command)
		running.Go(func() {
			defer func() { <-slots }()
			errs[i] = p.executeWithRow(ctx, one)
		})
	}
	running.Wait()
	return cmp.Or(context.Cause(ctx), errors.Join(errs...))
}

func (p *parts) executeWithRow(ctx context.Context, one part) error {
	began := time.Now()
	passed, err := p.execute(ctx, one)
	if err != nil {
		return err
	}
	if !passed {
		return p.addRow(one.name+" (FAILED)", time.Since(began))
	}
	return p.addRow(one.name, time.Since(began))
}

// printTestsUsing does the work of -using.
func printTestsUsing(folder, name string) error {
	tree, err := resume.ReadTree(".")
	if err != nil {
		return err
	}
	suite, err := tree.Suite(folder, []string{longTag})
	if err != nil {
		return err
	}

	tests := slices.DeleteFunc(suite.Tests, func(test string) bool { return !suite.Uses(test, name) })
	if len(tests) == 0 {
		return fmt.Errorf("no test of %s uses %s", folder, name)
	}
	for _, test := range tests {
		fmt.Println(test)
	}
	return nil
}
