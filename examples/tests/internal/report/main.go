// Command report runs the commands of a test run, and ends the run with one summary.
//
//	report FILE COMMAND...   run a command such as "go test -json", and append its results to FILE
//	report FILE              print the summary, and exit with 1 unless the run has passed
//	report -unfinished FILE  print the package and name of each test that was skipped or shortened
//	report -using NAME DIR   print the tests of a package that can reach one of its declarations
//
// A long run has parts, which are skipped if they have passed before; see [parts].
//
//	report -part NAME FILE COMMAND...             run a command as one part
//	report -part NAME -each N FILE DIR [FLAG...]  run each test of a package as a part, N at a time
//
// It owns the rule for skips. A test that lacks root or a program only calls Skip. With CI=true, that
// fails the run, unless the command has -short or the test has called t.Attr("skip", "expected").
// A test that tries fewer cases under -short calls t.Attr("short", "shortened").
//
// A helper that tests call would miss each plain t.Skip, and all modules could share it only as a
// public package. gotestsum has no rule for skips, and does not group them by reason.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

const usage = `usage: report FILE [COMMAND...]
       report -unfinished FILE
       report -part NAME FILE COMMAND...
       report -part NAME -each N FILE FOLDER [FLAG...]
       report -using NAME FOLDER`

func main() {
	listUnfinished := flag.Bool("unfinished", false, "")
	name := flag.String("part", "", "")
	each := flag.Int("each", 0, "")
	using := flag.String("using", "", "")
	flag.Usage = func() { fmt.Fprintln(os.Stderr, usage) }
	flag.Parse()
	if flag.NArg() == 0 || *name != "" && flag.NArg() < 2 {
		flag.Usage()
		os.Exit(2)
	}

	file := flag.Arg(0)
	command := flag.Args()[1:]
	switch {
	case *listUnfinished:
		results, err := load(file)
		exitOnError(err)
		for _, id := range unfinished(results) {
			fmt.Println(id.Package, id.Test)
		}
	case *using != "":
		exitOnError(printTestsUsing(flag.Arg(0), *using))
	case *name != "":
		exitOnError(runParts(*name, *each, file, command))
	case len(command) > 0:
		_, err := run(exec.Command(command[0], command[1:]...), file, os.Stdout)
		exitOnError(err)
	default:
		results, err := load(file)
		exitOnError(err)
		if !summarize(os.Stdout, results, os.Getenv("CI") == "true") {
			os.Exit(1)
		}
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
func run(cmd *exec.Cmd, file string, progress io.Writer) ([]result, error) {
	var results []result
	var saveErr error
	save := func(r result) {
		results = append(results, r)
		saveErr = cmp.Or(saveErr, appendResults(file, r))
	}

	events := newCollector(progress, slices.Contains(cmd.Args, "-short"), save)
	cmd.Stdout = events
	cmd.Stderr = events
	err := cmd.Run()
	events.flush()

	if err != nil && !slices.ContainsFunc(results, result.failed) {
		save(result{
			testID: testID{Package: strings.Join(cmd.Args[:min(len(cmd.Args), 3)], " ")},
			Action: fail,
			Output: events.text.String() + err.Error(),
		})
	}
	return results, saveErr
}

func appendResults(file string, results ...result) error {
	var lines strings.Builder
	for _, r := range results {
		if err := json.NewEncoder(&lines).Encode(r); err != nil {
			return err
		}
	}
	return appendText(file, lines.String())
}

// appendText uses one write, so that the lines of parts that run side by side stay whole.
func appendText(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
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
