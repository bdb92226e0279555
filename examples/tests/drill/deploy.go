package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// deployLimit ends the command of a deploy that hangs. If a release breaks before the gate of
// rolling-deploy has seen it pass, that alone waits for 5.5 minutes.
const deployLimit = 8 * time.Minute

// option is an option of a rollout, as a flag and as an argument in Terraform.
type option struct{ flag, argument string }

func simpleOption(name, value string) option {
	return option{"-" + name + "=" + value, fmt.Sprintf("%s = %q", strings.ReplaceAll(name, "-", "_"), value)}
}

// deployer is the state of an operator who deploys.
type deployer struct {
	operator   *host    // runs the commands, and its agent drives the rollouts
	original   *release // what hosts boot with
	options    []option
	forced     bool   // service update gets -force
	healthyFor string // the variable healthy_for of rolling-deploy; "" keeps its default
	reach      int    // hosts that may start the release; 0 means one for a bad release, otherwise all

	terraform *harness.Terraform
	imported  bool // Terraform has the entry of the release in its state
}

// selection returns the options that select the web hosts.
func (d *drill) selection() []option {
	options := []option{simpleOption("service", "web")}
	switch {
	case d.fleet.way == byDeploy:
		options = nil // the command has the service as its argument
	case d.fleet.green:
		options = append(options, option{"-service-tag=blue", `service_tags = ["blue"]`})
	case d.fleet.standby:
		options = []option{{"-tag=role=web", `tags = { role = "web" }`}}
	}
	return options
}

// announce tells the oracle what the operator asks for.
func (d *drill) announce(r *release) {
	deploy := oracle.Deploy{Release: r.name, Bad: r.flaw != noFlaw, Reach: d.reach, Undoes: d.fleet.undoes()}
	if deploy.Bad {
		deploy.Reach = max(1, d.reach)
	}
	if d.fleet.way.usesKey() {
		deploy.Unavailable = 1 // 25% of fewer than 8 hosts
	}
	if d.fleet.staging {
		deploy.Unselected = []string{d.hosts[2].id}
	}
	deploy.Complete = d.fleet.way == byDeploy
	d.oracle.Deploying(deploy)
}

// background starts a command of gossip as a step.
func (d *drill) background(h *host, args ...string) *harness.Process {
	d.step(h, "gossip %s", strings.Join(args, " "))
	return d.spawn(h, "deploy", "gossip", args...)
}

// startDeploy starts the command that deploys a release to all hosts. service update has none.
func (d *drill) startDeploy(r *release) *harness.Process {
	d.announce(r)
	if d.fleet.way.usesTerraform() {
		return d.apply(r)
	}

	var flags []string
	for _, o := range slices.Concat(d.selection(), d.options) {
		flags = append(flags, o.flag)
	}
	command := []string{"rollout", "start", d.fleet.key(), r.name}
	if d.fleet.way == byDeploy {
		command = []string{"deploy", "web", r.name}
	}
	return d.background(d.operator, append(command, flags...)...)
}

// deploy deploys a release in the way of the fleet, and reports whether that has succeeded.
func (d *drill) deploy(r *release) bool {
	if d.fleet.way != byUpdate {
		return d.awaitDeploy(d.startDeploy(r))
	}

	// With service update, the operator goes from host to host, and stops at the first failure.
	d.announce(r)
	report := oracle.Report{Succeeded: true}
	for _, h := range d.webs() {
		upToDate := locked(d, func() bool { return h.app.release == r })
		if upToDate {
			continue
		}
		p := d.background(h, append(d.updateArgs(), d.stage.Path("install-web"), r.name)...)
		report.Succeeded = d.wait(p) == 0
		report.Output = p.Log()
		if !report.Succeeded {
			break
		}
	}
	d.failOn(d.oracle.Deployed(report, time.Now()))
	return report.Succeeded
}

// wait returns the exit code of the command of a deploy.
func (d *drill) wait(p *harness.Process) int {
	select {
	case <-p.Done():
	case <-time.After(deployLimit):
		d.failStuck(d.operator, "has a deploy that does not end:\n%s", harness.LastLines(p.Log(), 12))
	}

	// Print the end of the output, without Terraform's progress lines.
	lines := slices.DeleteFunc(strings.Split(p.Log(), "\n"), func(line string) bool {
		return strings.TrimSpace(line) == "" || strings.Contains(line, ": Still ")
	})
	d.step(nil, "# exit code %d:\n%s", p.Code(), harness.LastLines(strings.Join(lines, "\n"), 14))
	return p.Code()
}

// awaitDeploy shows the oracle the result of a command, and reports whether it has succeeded.
func (d *drill) awaitDeploy(p *harness.Process) bool {
	report := oracle.Report{Succeeded: d.wait(p) == 0, Output: p.Log()}
	d.failOn(d.oracle.Deployed(d.withStatus(report), time.Now()))
	return report.Succeeded
}

// rolloutStatus is the latest rollout of the release.
type rolloutStatus struct {
	State          string
	Updated, Total int
	Members        []struct{ Name, Phase string }
}

func (d *drill) status() (s rolloutStatus) {
	status, body, err := d.operator.ns.get(httpAddr, "/v1/gossip/rollouts/status?key="+d.fleet.key())
	if err == nil && status == http.StatusOK {
		d.must(json.Unmarshal([]byte(body), &s))
	} else if status != http.StatusNotFound {
		d.step(d.operator, "# the status of the rollout is unknown: %d %s %v", status, body, err)
	}
	return s
}

func (s rolloutStatus) inPhase(phase string) (names []string) {
	for _, m := range s.Members {
		if m.Phase == phase {
			names = append(names, m.Name)
		}
	}
	return names
}

func (s rolloutStatus) unfinished() bool {
	return s.State == "running" || s.State == "paused" || s.State == "rolling-back"
}

// withStatus adds what the status of the rollout reports.
func (d *drill) withStatus(r oracle.Report) oracle.Report {
	s := d.status()
	switch {
	case s.State == "promoted" && r.Succeeded:
		r.Updated = s.inPhase("updated")
	case s.State == "rolled-back":
		r.RolledBack = true
		r.Returned = s.inPhase("returned")
	}
	return r
}

// abort aborts the rollout. Exit code 0 means that all hosts have returned.
func (d *drill) abort() {
	d.oracle.Obstacle("")
	p := d.background(d.operator, "rollout", "abort", d.fleet.key())
	code := d.wait(p)
	report := d.withStatus(oracle.Report{Output: p.Log()})
	if code == 0 {
		for _, h := range d.webs() {
			report.Returned = append(report.Returned, h.id)
		}
	}
	d.failOn(d.oracle.Deployed(report, time.Now()))
}

// resume continues a deploy that has stopped, and reports whether it has succeeded then.
func (d *drill) resume(r *release) bool {
	if !d.fleet.way.usesKey() {
		return d.deploy(r)
	}
	d.announce(r)
	p := d.background(d.operator, "rollout", "resume", d.fleet.key())
	if !d.awaitDeploy(p) {
		return false
	}
	if d.fleet.way == byEntry {
		return d.deploy(r) // another apply, in which Terraform accepts the result
	}
	return true
}

// until waits until reached reports that the deploy p has come to the described moment. If the
// deploy ends before that, the drill fails.
func (d *drill) until(p *harness.Process, moment string, reached func() bool) {
	limit := time.Now().Add(deployLimit)
	for !reached() {
		if !p.Running() || time.Now().After(limit) {
			d.awaitDeploy(p)
			d.failStuck(d.operator, "has a deploy that ends before %s", moment)
		}
		time.Sleep(200 * time.Millisecond)
	}
	d.step(nil, "# %s", moment)
}

// untilHandler waits until a handler has begun to install a release, and returns its host.
func (d *drill) untilHandler(p *harness.Process, r *release) (h *host) {
	d.until(p, "the first handler runs", func() bool {
		h = d.firstHost(func(a *app) bool { return a.handling == r })
		return h != nil
	})
	return h
}

// untilWatch waits until the first wave of a rollout is watched, and returns its host.
func (d *drill) untilWatch(p *harness.Process, r *release) *host {
	h := d.untilHandler(p, r)
	d.until(p, "the first watch begins", func() bool { return d.status().Updated > 0 })
	return h
}

const providerConfig = `terraform {
  required_providers {
    gossip = { source = "gossip/gossip" }
  }
}
`

// terraformConfig returns the Terraform code that deploys a release: a call of the module
// rolling-deploy, or a gossip_entry with a rollout.
func (d *drill) terraformConfig(r *release) string {
	if d.fleet.way == byModule {
		var waves []string
		for _, h := range d.webs() {
			waves = append(waves, d.waveOf(h))
		}
		config := fmt.Sprintf("module \"deploy\" {\n  source = \"./rolling-deploy\"\n  release = %q\n  waves = %s\n"+
			"  filter_tags = { role = \"web\" }\n  service = \"web\"\n", r.name, toJSON(slices.Compact(waves)))
		if d.healthyFor != "" {
			config += fmt.Sprintf("  healthy_for = %q\n", d.healthyFor)
		}
		// A "green" fleet has a stopped second instance of web on each host. The module cannot
		// select instances, so it must ignore the failing check of that instance.
		if d.fleet.green {
			config += "  ignore_checks = [\"green\"]\n"
		}
		return config + "}\n"
	}

	config := fmt.Sprintf("resource \"gossip_entry\" \"release\" {\n  key = %q\n  value = %q\n  rollout {\n",
		d.fleet.key(), r.name)
	for _, o := range slices.Concat(d.selection(), d.options) {
		config += "    " + o.argument + "\n"
	}
	config += "  }\n}\n"
	if !d.imported { // the set-up has written the key without Terraform
		config += fmt.Sprintf("import {\n  to = gossip_entry.release\n  id = %q\n}\n", d.fleet.key())
	}
	return config
}

// apply writes the configuration for a release, and starts terraform apply.
func (d *drill) apply(r *release) *harness.Process {
	config := d.terraformConfig(r)
	d.step(d.operator, "write main.tf:\n%s", config)

	if d.terraform == nil {
		var err error
		d.terraform, err = d.stage.Terraform(providerConfig + config)
		d.must(err)
		if d.fleet.way == byModule {
			module := os.DirFS(filepath.Join(d.modules, "rolling-deploy"))
			d.must(os.CopyFS(filepath.Join(d.terraform.Dir, "rolling-deploy"), module))
		}
		if p := d.startTerraform("init"); p.Code() != 0 {
			d.must(fmt.Errorf("terraform init: %s", p.Log()))
		}
	}

	d.write("terraform/main.tf", providerConfig+config)
	return d.startTerraform("apply", "-auto-approve")
}

func (d *drill) startTerraform(args ...string) *harness.Process {
	d.step(d.operator, "terraform %s", strings.Join(args, " "))
	return d.spawn(d.operator, "terraform", d.systemProgram("env"), d.terraform.Command(args...)...)
}
