package install

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// dockerHost is the model of Docker, or a real one.
type dockerHost interface {
	System
	// Wipe removes all containers, networks and volumes of the project "web".
	Wipe()
	// ReadFile returns a file as a running container sees it, or "".
	ReadFile(id, path string) string
	// Settle returns when a container that exits at its start has done so.
	Settle()
}

type inspected struct {
	compose.Container
	Args            []string
	NetworkSettings struct{ Networks object }
	Stamps          string // stands for the fields that the model lacks
}

// trial installs releases on a host, and compares each result with plain Compose on a new host.
type trial struct {
	Installer
	t         *testing.T
	host      dockerHost
	key       bundle.DeployKey
	story     []string
	installed testRelease // the last one that was sent
	results   []trialResult
}

// trialResult is a host after a step.
type trialResult struct {
	story    []string
	release  testRelease
	parts    map[string]string
	drift    []api.Drift
	warnings []string
}

// warnsOfRelease reports whether the install has said that a service keeps its value of ${RELEASE}.
func (r trialResult) warnsOfRelease(service string) bool {
	return slices.ContainsFunc(r.warnings, func(text string) bool {
		return strings.HasPrefix(strings.TrimPrefix(text, "-force has accepted that "), service+" has ${RELEASE}")
	})
}

func newTrial(t *testing.T, host dockerHost, dir string) *trial {
	spec := Spec{Service: "web", Project: "web", Port: 18000, Compose: filepath.Join(dir, "web", "compose.yaml")}
	tr := &trial{Installer: Installer{Spec: spec, System: host, StateDir: filepath.Join(dir, "state"), Log: io.Discard}, t: t, host: host}
	var err error
	tr.key, err = bundle.NewKey("web")
	must(t, errors.Join(err, tr.SetKeys(t.Context(), Keys{tr.key.Host()})))
	host.Wipe()
	return tr
}

func (tr *trial) failf(format string, args ...any) {
	tr.t.Helper()
	tr.t.Fatalf("%s\nafter:\n  %s", fmt.Sprintf(format, args...), strings.Join(tr.story, "\n  "))
}

func (tr *trial) docker(args ...string) string {
	text, err := tr.host.Output(tr.t.Context(), docker(args...))
	must(tr.t, err)
	return text
}

func (tr *trial) containers() (list []inspected) {
	if ids := strings.Fields(tr.docker("ps", "--all", "--quiet", "--filter", "label="+compose.ProjectLabel+"=web")); len(ids) > 0 {
		must(tr.t, tr.inspect(tr.t.Context(), &list, "container", ids...))
	}
	return list
}

// processes identifies the present run of each service.
func (tr *trial) processes() map[string]string {
	runs := map[string]string{}
	for _, c := range tr.containers() {
		if c.Runs() {
			runs[c.Service()] += fmt.Sprint(c.ID, c.State.StartedAt)
		}
	}
	return runs
}

func (tr *trial) report() protocol.Report {
	w := watcher{in: tr.Installer}
	defer w.close()
	return w.report(tr.t.Context())
}

// describe returns a text for each service that runs, and for the networks and volumes in use.
func (tr *trial) describe(r testRelease) map[string]string {
	parts := map[string]string{}
	addResource := func(kind, name string) {
		var found [1]modelResource
		must(tr.t, tr.inspect(tr.t.Context(), &found, kind, name))
		parts[name] = found[0].Labels["edition"]
	}
	for _, c := range tr.containers() {
		stamps := stampsIn(tr.docker("container", "inspect", c.ID))
		if c.Service() == "migrate" && r.migrates {
			parts["migrate"] = fmt.Sprint(c.State.ExitCode, c.Config.Image, stamps, tr.docker("logs", "--tail", "1", c.ID))
		}
		if !c.Runs() {
			continue
		}
		facts := append(c.Config.Env, c.Config.Image, stamps, fmt.Sprint(c.Args, c.HostConfig))
		for name := range c.NetworkSettings.Networks {
			facts = append(facts, name)
			addResource("network", name)
		}
		for _, m := range c.Mounts {
			if facts = append(facts, m.Destination); strings.HasPrefix(m.Name, "web_") {
				facts = append(facts, m.Name)
				addResource("volume", m.Name)
			}
		}
		for _, path := range []string{"/file", "/config", "/stamp", "/run/secrets/secret"} {
			facts = append(facts, path+"="+tr.host.ReadFile(c.ID, path))
		}
		slices.Sort(facts)
		parts[c.Service()] += strings.Join(facts, " ")
	}
	return parts
}

func (tr *trial) seal(r testRelease) []byte {
	value, _, err := tr.key.Seal(r.tagName(), r.files())
	must(tr.t, err)
	return value
}

// send downloads and installs a release as an agent does. It fails the test if that endangers data.
func (tr *trial) send(order protocol.Order, r testRelease) error {
	tr.t.Helper()
	ctx, value, before := tr.t.Context(), tr.seal(r), tr.processes()
	volumes := strings.Fields(tr.docker("volume", "ls", "--quiet"))
	err := tr.Download(ctx, order, value)
	if isRefusal(err) {
		tr.story = append(tr.story, "refused: "+err.Error())
		if !maps.Equal(before, tr.processes()) {
			tr.failf("a refusal has changed containers")
		}
		return err
	}
	err = tr.Install(ctx, order, value)
	tr.host.Settle()
	tr.story = append(tr.story, fmt.Sprintf("install %q, force %t: %v", order.Purpose, order.Force, err))
	after := tr.processes()
	for name, s := range r.services {
		if s.isDatabase() && !s.labelled && !tr.installed.services[name].labelled && before[name] != "" && before[name] != after[name] {
			tr.failf("the database %s was restarted", name)
		}
	}
	if lost := without(volumes, strings.Fields(tr.docker("volume", "ls", "--quiet"))); len(lost) > 0 {
		tr.failf("the volumes %v were removed", lost)
	}
	tr.checkVolumeUsers()
	tr.installed = r
	return err
}

func isRefusal(err error) bool {
	_, refused := errors.AsType[protocol.RefusedError](err)
	return refused
}

func (tr *trial) checkVolumeUsers() {
	users := map[string]string{}
	for _, c := range tr.containers() {
		for _, m := range c.Mounts {
			if m.Type == "volume" && c.Runs() {
				if other := users[m.Name]; other != "" {
					tr.failf("%s and %s run on the volume %s", other, c.Service(), m.Name)
				}
				users[m.Name] = c.Service()
			}
		}
	}
}

// succeeded requires that an install has succeeded, and keeps the host for compareWithNewHosts.
func (tr *trial) succeeded(err error) protocol.Report {
	tr.t.Helper()
	report := tr.report()
	if err != nil || report.Observed.Failure() != nil {
		tr.failf("the install has failed: %v, %+v", err, report.Observed.Failure())
	}
	tr.results = append(tr.results, trialResult{slices.Clone(tr.story), tr.installed, tr.describe(tr.installed), report.Drift, report.Warnings})
	return report
}

// plainUp turns the host into a new one that has run "compose up".
func (tr *trial) plainUp(r testRelease) {
	tr.host.Wipe()
	must(tr.t, os.RemoveAll(tr.folder()))
	for _, f := range r.files() {
		path := filepath.Join(tr.folder(), f.Name)
		must(tr.t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, f.Data, 0o644)))
	}
	must(tr.t, tr.host.Run(tr.t.Context(), Command{Args: []string{"docker", "compose", "-f", tr.Compose, "up", "--detach"}, Dir: tr.folder(), Release: r.tagName()}))
	tr.host.Settle()
}

// compareWithNewHosts requires that each result has reported exactly the parts that differ. It
// wipes the host.
func (tr *trial) compareWithNewHosts() {
	tr.t.Helper()
	known := map[string]map[string]string{}
	for _, result := range tr.results {
		key := fmt.Sprint(result.release)
		if known[key] == nil {
			tr.plainUp(result.release)
			known[key] = tr.describe(result.release)
		}
		want, got := known[key], result.parts
		tr.story = result.story
		for _, part := range changedKeys("", want, got, func(a, b string) bool { return a == b }) {
			followsService := strings.HasPrefix(part, "web_") && (want[part] == "" || got[part] == "")
			keepsRelease := part != "migrate" && withoutReleases(want[part]) == withoutReleases(got[part])
			if keepsRelease && result.warnsOfRelease(part) {
				continue
			}
			if !followsService && !slices.ContainsFunc(result.drift, func(d api.Drift) bool { return d.Part == part }) {
				tr.failf("%s differs without a report:\n  host: %s\n  new:  %s", part, got[part], want[part])
			}
		}
		for _, d := range result.drift {
			if want[d.Part] == got[d.Part] {
				tr.failf("the report %q is wrong: %s", d.Text, got[d.Part])
			}
		}
	}
}
