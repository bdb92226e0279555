package haproxy

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/atomicfile"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
)

// This file implements the deprecated settings keep_manual and state_file.

// serversIn returns the servers of a configuration.
func serversIn(sections []conf.Section) map[cli.Ref]conf.Server {
	all := map[cli.Ref]conf.Server{}
	for _, section := range sections {
		for _, s := range conf.Servers(section) {
			all[cli.Ref{Backend: section.Name, Server: s.Name}] = s
		}
	}
	return all
}

// resetManual starts the tracking for keep_manual when a new process of HAProxy is seen. It derives
// from the installed file which weights and states gossip-lbsync has set itself, so that these do
// not count as manual changes.
func (a *Adapter) resetManual(have plan.Actual) {
	keep := a.cfg.HAProxy.Runtime.KeepManual
	a.manual = plan.Manual{
		KeepWeight: slices.Contains(keep, config.KeepWeight),
		KeepState:  slices.Contains(keep, config.KeepState),
		Weights:    map[cli.Ref]int{},
		Parked:     map[cli.Ref]bool{},
	}
	if len(keep) == 0 {
		return
	}

	text, _ := os.ReadFile(a.cfg.Files[0].Dest) // package apply reports errors
	installed := serversIn(conf.Parse(string(text)))
	lbsyncJustStarted := a.learned.instance == ""
	for backend, servers := range have {
		for name, got := range servers {
			ref := cli.Ref{Backend: backend, Server: name}
			s, inFile := installed[ref]
			if !inFile || s.Disabled {
				// The file takes the server out, so its weight and state are not manual.
				a.manual.Weights[ref] = got.Weight
				a.manual.Parked[ref] = got.InMaint()
				continue
			}

			// The previous run of gossip-lbsync has written the file, but may have ended before it
			// sent the weight to HAProxy. So the weight in the file counts as sent only if the
			// weight in HAProxy has changed at runtime.
			changedAtRuntime := got.Weight != got.Initial
			if lbsyncJustStarted && changedAtRuntime {
				a.manual.Weights[ref] = s.Weight
			}
		}
	}
}

// trackManual records a step, so that its effect does not count as a manual change.
func (a *Adapter) trackManual(step plan.Step, err error) {
	m := a.manual
	switch {
	case !m.KeepWeight && !m.KeepState:
		// Without keep_manual, there is nothing to track.
	case step.Kind == plan.Park, step.Kind == plan.Add && err != nil: // new servers start in maintenance
		m.Parked[step.Ref] = true
	case err != nil:
		// Other failed steps are not recorded.
	case step.Kind == plan.Weight:
		backend := a.rendered.backends[step.Backend].Section
		m.Weights[step.Ref] = serversIn([]conf.Section{backend})[step.Ref].Weight
	case step.Kind == plan.Return:
		delete(m.Parked, step.Ref)
	case step.Kind == plan.Add, step.Kind == plan.Delete:
		delete(m.Parked, step.Ref)
		delete(m.Weights, step.Ref)
	}
}

// saveGlobalState writes the states of all servers to state_file. It omits managed servers whose
// address changes, because HAProxy prefers a port in this file to the one in its configuration.
func (a *Adapter) saveGlobalState(ctx context.Context) error {
	if a.cfg.HAProxy.StateFile == "" || a.socket == nil {
		return nil
	}
	dump, err := a.socket.Query(ctx, cli.ShowAllStates())
	if err != nil {
		return a.writeGlobalState(noState) // without a worker, there is no state to keep
	}

	// The dump has the version line (noState), a header, and a row for each server. Each row is
	// parsed as a dump of its own, so that its text can be kept unchanged.
	wanted := serversIn(a.rendered.sections)
	header, rows, _ := strings.Cut(strings.TrimPrefix(dump[0], noState), "\n")
	var kept strings.Builder
	for row := range strings.SplitSeq(rows, "\n") {
		states, err := cli.ParseServersState(noState + header + "\n" + row + "\n")
		if err != nil || len(states) != 1 {
			continue
		}
		s := states[0]
		managed := slices.ContainsFunc(a.cfg.HAProxy.Backends, func(b config.Backend) bool {
			return b.Name == s.Backend
		})
		if !managed || wanted[cli.Ref{Backend: s.Backend, Server: s.Name}].Addr == s.Addr {
			kept.WriteString(row + "\n")
		}
	}
	return a.writeGlobalState(noState + kept.String())
}

func (a *Adapter) writeGlobalState(text string) error {
	if a.cfg.HAProxy.StateFile == "" {
		return nil
	}
	if err := atomicfile.Write(a.cfg.HAProxy.StateFile, []byte(text), atomicfile.Options{}); err != nil {
		return fmt.Errorf("state_file: %w", err)
	}
	return nil
}
