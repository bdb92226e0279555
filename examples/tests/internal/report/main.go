// Command report runs the commands of a test run, and ends the run with one summary.
//
//	report FILE COMMAND...   run a command such as "go test -json", and append its results to FILE
//	report FILE              print the summary, and exit with 1 unless the run has passed
//	report -unfinished FILE  print the package and name of each test that was skipped or shortened
//
// It owns the rule for skips. A test that lacks root or a program only calls Skip. With CI=true, that
// fails the run, unless the command has -short or the test has called t.Attr("skip", "expected").
// A test that tries fewer cases under -short calls t.Attr("short", "shortened").
//
// A helper that tests call would miss each plain t.Skip, and all modules could share it only as a
// public package. gotestsum has no rule for skips, and does not group them by reason.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: report FILE [COMMAND...] | report -unfinished FILE")
		os.Exit(2)
	}
	if len(os.Args) == 3 && os.Args[1] == "-unfinished" {
		results, err := load(os.Args[2])
		exitOnError(err)
		for _, id := range unfinished(results) {
			fmt.Println(id.Package, id.Test)
		}
		return
	}

	file := os.Args[1]
	command := os.Args[2:]
	if len(command) > 0 {
		exitOnError(run(command, file, os.Stdout))
		return
	}
	results, err := load(file)
	exitOnError(err)
	if !summarize(os.Stdout, results, os.Getenv("CI") == "true") {
		os.Exit(1)
	}
}

func exitOnError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "report:", err)
		os.Exit(2)
	}
}

// run appends each result of a command to the file as soon as it is known, so that a failure can be
// read during a long run. If the command fails without a failed test, it is a failure itself.
func run(command []string, file string, progress io.Writer) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}

	var saveErr error
	failed := false
	save := func(r result) {
		failed = failed || r.failed()
		err := json.NewEncoder(f).Encode(r)
		if saveErr == nil {
			saveErr = err
		}
	}

	events := newCollector(progress, slices.Contains(command, "-short"), save)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout = events
	cmd.Stderr = events
	err = cmd.Run()
	events.flush()

	if err != nil && !failed {
		save(result{
			testID: testID{Package: strings.Join(command[:min(len(command), 3)], " ")},
			Action: fail,
			Output: events.text.String() + err.Error(),
		})
	}
	return errors.Join(saveErr, f.Close())
}

func load(file string) ([]result, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var all []result
	for lines := json.NewDecoder(f); lines.More(); {
		var r result
		if err := lines.Decode(&r); err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		all = append(all, r)
	}
	return all, nil
}
