// Command report runs the commands of a test run, and ends the run with one summary.
//
//	report FILE COMMAND...   run a command such as "go test -json", and append its results to FILE
//	report FILE              print the summary, and exit with 1 unless the run has passed
//
// It owns the rule for skips. A test that lacks root or a program only calls Skip. With CI=true, that
// fails the run, unless the command has -short or the test has called t.Attr("skip", "expected").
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
		fmt.Fprintln(os.Stderr, "usage: report FILE [COMMAND...]")
		os.Exit(2)
	}
	file, command := os.Args[1], os.Args[2:]
	if len(command) > 0 {
		exitOnError(save(file, run(command, os.Stdout)))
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

// run returns the results of a command. If it fails without a failed test, it is a failure itself.
func run(command []string, progress io.Writer) []result {
	events := newCollector(progress, slices.Contains(command, "-short"))
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout = events
	cmd.Stderr = events
	err := cmd.Run()
	events.flush()
	if err == nil || slices.ContainsFunc(events.results, result.failed) {
		return events.results
	}
	return append(events.results, result{
		testID: testID{Package: strings.Join(command[:min(len(command), 3)], " ")},
		Action: fail,
		Output: events.text.String() + err.Error(),
	})
}

func save(file string, results []result) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(results), f.Close())
}

func load(file string) ([]result, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var all []result
	for lists := json.NewDecoder(f); lists.More(); {
		var results []result
		if err := lists.Decode(&results); err != nil {
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
		all = append(all, results...)
	}
	return all, nil
}
