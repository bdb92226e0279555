// Command demo runs all of gossip on one machine: three agents with DNS, a service with health checks, an HAProxy that
// follows it, an event, a Terraform configuration, two deploys, a web server that crashes, and a member that fails.
// Run it with `make demo`.
package main

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

func main() {
	if len(os.Args) == 4 && os.Args[1] == "serve" { // the demo starts itself as a web server
		fmt.Fprintln(os.Stderr, backend(os.Args[2], os.Args[3]))
		os.Exit(1)
	}

	keep := flag.Bool("keep", false, "leave everything running at the end, and print how to use it")
	harness.Main("demo", nil, func(ctx context.Context, shared *harness.Example) error {
		d := &demo{Example: shared, began: time.Now(), servers: map[string]*webServer{}}
		err := harness.Steps(ctx,
			d.cluster, d.services, d.dns, d.balance, d.event, d.terraform, d.deploy, d.crash, d.failure)
		if err != nil {
			return err
		}

		if *keep {
			d.Keep = true
			return d.explain(ctx)
		}
		d.cleanUp()
		return nil
	})
}

// backend runs a web server.
func backend(addr, name string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: site(name), ReadHeaderTimeout: 5 * time.Second}
	return server.Serve(l)
}

// demo is the state that its steps share.
type demo struct {
	*harness.Example
	began time.Time
	steps int

	servers  map[string]*webServer // the web servers, by member
	balancer *harness.Balancer     // nil if there is no HAProxy
	skipped  []string
}

// webServer is a web server.
type webServer struct {
	*harness.Process
	addr string
}

// cleanUp stops all programs and says so.
func (d *demo) cleanUp() {
	d.title("Clean up")
	n := len(d.Processes())
	d.Close()
	d.Say("%d programs stopped, %s removed.", n, d.Dir)
	for _, what := range d.skipped {
		d.Say("Left out: %s.", what)
	}
	d.Say("That took %.0f seconds.", time.Since(d.began).Seconds())
}

// title prints the title of a step.
func (d *demo) title(format string, args ...any) {
	d.steps++
	d.Say("\n== %d. %s", d.steps, fmt.Sprintf(format, args...))
}

// skip reports now and at the end that a part is left out.
func (d *demo) skip(what string) {
	d.skipped = append(d.skipped, what)
	d.Say("(skipped: %s)", what)
}

// background prints the command line of a running program.
func (d *demo) background(p *harness.Process) {
	d.Say("$ %s &", d.commandLine(p.Args[0], p.Args[1:]...))
}

// command prints a command line.
func (d *demo) command(program string, args ...string) {
	d.Say("$ %s", d.commandLine(program, args...))
}

// width is the maximum length of a line.
const width = 110

// commandLine formats a command as a user would type it: quoted for the shell, and wrapped at
// width.
func (d *demo) commandLine(program string, args ...string) string {
	line := d.displayPath(program)
	column := len(line)
	for _, arg := range args {
		if strings.ContainsAny(arg, " $|&;<>()'\"*") {
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		if column+len(arg) > width {
			line = line + " \\\n   "
			column = 0
		}
		line += " " + arg
		column += 1 + len(arg)
	}
	return line
}

// displayPath returns the relative path of a program of gossip, or the name of another program.
func (d *demo) displayPath(program string) string {
	if name := filepath.Base(program); !strings.HasPrefix(name, "gossip") {
		return name
	}
	path := d.Program(program)
	wd, err := os.Getwd()
	if err != nil {
		return path
	}
	rel, err := filepath.Rel(wd, path)
	if err != nil || strings.HasPrefix(rel, "..") {
		return path
	}
	return rel
}

// show runs a command, and prints the command line and the output.
func (d *demo) show(ctx context.Context, program string, args ...string) (string, error) {
	d.command(program, args...)
	r, err := d.Run(ctx, nil, program, args...)
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("%s ended with exit code %d: %s", filepath.Base(program), r.Code, strings.TrimSpace(r.Stderr))
	}
	if text := strings.TrimSpace(r.Stdout); text != "" {
		d.Say("%s", text)
	}
	return r.Stdout, err
}
