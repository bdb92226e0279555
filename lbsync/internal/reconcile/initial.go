package reconcile

import (
	"fmt"
	"slices"

	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// initial loads the saved state of each service. If a service without saved servers finds none in
// the cluster either, the first update could delete working servers from an existing file. initial
// prevents that by setting Unsure to the reason.
func (l *Loop) initial(targets []Updater) (map[string]decide.Initial, error) {
	initial := map[string]decide.Initial{}
	for _, s := range l.cfg.Services {
		var in decide.Initial
		var err error
		if in.Known, err = l.store.Load(record.Service(s.Name), &in.Last); err != nil {
			return nil, err
		}
		initial[s.Name] = in
	}

	// Compare the services that the files were written for with those that are configured.
	var writtenServices []string            // services that the present files have
	dropped := make([]string, len(targets)) // by target: a removed service that had servers, or ""
	for i, t := range targets {
		before, err := t.Services()
		if err != nil {
			return nil, err
		}
		writtenServices = append(writtenServices, before...)
		if dropped[i], err = l.dropped(before, t.Config().Services); err != nil {
			return nil, err
		}
	}

	// Mark the services whose empty list of servers must not be written.
	for i, t := range targets {
		unrecorded, err := t.Unrecorded()
		if err != nil {
			return nil, err
		}
		for _, name := range t.Config().Services {
			in := initial[name]
			isNew := len(in.Last.Instances) == 0 && !slices.Contains(writtenServices, name)
			switch {
			case unrecorded && !in.Known:
				// The state was lost, or another program wrote the file.
				in.Unsure = fmt.Sprintf("%s exists, but its servers are not recorded", t.Config().Files[0].Dest)
			case dropped[i] != "" && isNew:
				// A new service takes the place of one with servers, so its name may be misspelled.
				in.Known = false // its saved list is empty, and must not be applied either
				in.Unsure = fmt.Sprintf("target %s would lose the servers of service %s; "+
					"correct the name, or set guard.allow_empty", t.ID(), dropped[i])
			}
			initial[name] = in
		}
	}
	return initial, nil
}

// dropped returns a service with servers that a target no longer uses; empty if there is none.
func (l *Loop) dropped(before, now []string) (string, error) {
	for _, name := range before {
		if slices.Contains(now, name) {
			continue
		}
		var last decide.Kept
		if _, err := l.store.Load(record.Service(name), &last); err != nil {
			return "", err
		}
		if len(last.Instances) > 0 {
			return name, nil
		}
	}
	return "", nil
}
