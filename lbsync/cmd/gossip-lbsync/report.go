package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"strings"

	unified "github.com/rogpeppe/go-internal/diff"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

// show prints a report in the requested format.
func show(in invocation, r reconcile.Report) error {
	if in.opt.format == "json" {
		return writeJSON(in.stdout, asJSON(r))
	}
	_, err := write(in.stdout, reportText(r))
	return err
}

func writeJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// reportText formats a report for a terminal: the changes of each service, and then the commands
// for each target. A preview also has the diffs of the files that it would write.
func reportText(r reconcile.Report) string {
	var b strings.Builder
	for _, st := range r.Services {
		writeServiceChanges(&b, st)
	}

	for _, o := range r.Targets {
		fmt.Fprintf(&b, "target %s: %s\n", o.ID, o)
		if o.Planned && o.Unseen != "" {
			fmt.Fprintf(&b, "  its current state is unknown: %s\n", o.Unseen)
		}
		for _, c := range o.Commands {
			fmt.Fprintf(&b, "  > %s", c.Text)
			if c.Err != nil {
				fmt.Fprintf(&b, ": %v", c.Err)
			}
			b.WriteByte('\n')
		}
		for _, text := range o.Remains {
			fmt.Fprintf(&b, "  remains: %s\n", text)
		}
		if o.Planned && o.Wrote {
			for i, f := range o.Files {
				b.Write(unified.Diff(f.Dest, o.Old[i], f.Dest, o.New[i]))
			}
		}
	}
	return b.String()
}

// writeServiceChanges prints a summary of a service, and a line for each server that is added (+),
// updated (~), removed (-), held (!) or ignored (?).
func writeServiceChanges(b *strings.Builder, st decide.Status) {
	if st.Waiting != "" {
		fmt.Fprintf(b, "service %s  waiting: %s\n", st.Service.Name, st.Waiting)
	} else {
		fmt.Fprintf(b, "service %s  %d -> %d servers", st.Service.Name, len(st.Before.Ready()), len(st.Service.Ready()))
		if len(st.Added) > 0 {
			fmt.Fprintf(b, " +%d", len(st.Added))
		}
		if len(st.Updated) > 0 {
			fmt.Fprintf(b, " ~%d", len(st.Updated))
		}
		if len(st.Removed) > 0 {
			fmt.Fprintf(b, " -%d", len(st.Removed))
		}
		if len(st.Held) > 0 {
			fmt.Fprintf(b, " (%d held)", len(st.Held))
		}
		b.WriteByte('\n')
	}
	b.WriteString(failoverLines(st.Failover))

	line := func(sign, name, what string) { fmt.Fprintf(b, "  %s %-20s %s\n", sign, name, what) }
	for _, name := range st.Added {
		srv, _ := st.Service.Server(name)
		line("+", name, describe(srv))
	}
	for _, name := range st.Updated {
		srv, _ := st.Service.Server(name)
		was, _ := st.Before.Server(name)
		line("~", name, describe(was)+" -> "+describe(srv))
	}
	for _, r := range st.Removed {
		line("-", r.Member, r.Reason)
	}
	for _, h := range st.Held {
		line("!", h.Name, "held: "+h.Reason)
	}
	for _, r := range st.Refused {
		line("?", fmt.Sprintf("%q", r.Member), "ignored: "+r.Reason)
	}
}

// failoverLines returns the lines about the failover of a service, if there is something to report.
func failoverLines(f *decide.Failover) string {
	switch {
	case f == nil:
		return ""
	case f.Warning != "":
		return "  warning: failover: " + f.Warning + "\n"
	case f.Site != "":
		return "  failover: site " + f.Site + " has the traffic\n"
	default:
		return ""
	}
}

func describe(s pool.Server) string {
	out := fmt.Sprintf("%s w=%d id=%d", s.HostPort(), s.Weight, s.ID)
	if s.Backup {
		out += " backup"
	}
	return out
}

// The JSON output of diff and once.
type (
	jsonReport struct {
		Services []jsonService `json:"services"`
		Targets  []jsonTarget  `json:"targets"`
	}
	jsonService struct {
		Name     string           `json:"name"`
		Waiting  string           `json:"waiting,omitempty"`
		Servers  []pool.Server    `json:"servers"`
		Added    []string         `json:"added"`
		Updated  []string         `json:"updated"`
		Removed  []desired.Reason `json:"removed"`
		Held     []desired.Reason `json:"held"`
		Refused  []desired.Reason `json:"refused"`
		Failover *decide.Failover `json:"failover,omitempty"`
	}
	jsonTarget struct {
		Target   string   `json:"target"`
		Files    []string `json:"files"`
		Write    bool     `json:"write"`
		Commands []string `json:"commands"`
		Reload   string   `json:"reload,omitempty"` // why; empty for none
		Skipped  string   `json:"skipped,omitempty"`
		Unseen   string   `json:"unseen,omitempty"`
		Error    string   `json:"error,omitempty"`
	}
)

// asJSON converts a report to the JSON output of diff and once, in which empty lists are not null.
func asJSON(r reconcile.Report) jsonReport {
	out := jsonReport{Services: []jsonService{}, Targets: []jsonTarget{}}
	for _, st := range r.Services {
		s := jsonService{
			Name:     st.Service.Name,
			Waiting:  st.Waiting,
			Servers:  nonNil(st.Service.Servers),
			Added:    nonNil(st.Added),
			Updated:  nonNil(st.Updated),
			Removed:  nonNil(st.Removed),
			Held:     []desired.Reason{},
			Refused:  nonNil(st.Refused),
			Failover: st.Failover,
		}
		for _, x := range st.Held {
			s.Held = append(s.Held, desired.Reason{Member: x.Name, Reason: x.Reason})
		}
		out.Services = append(out.Services, s)
	}

	for _, o := range r.Targets {
		t := jsonTarget{
			Target:   o.ID,
			Write:    o.Wrote,
			Reload:   o.Reason,
			Skipped:  o.Skipped,
			Unseen:   o.Unseen,
			Commands: []string{},
		}
		for _, f := range o.Files {
			t.Files = append(t.Files, f.Dest)
		}
		for _, c := range o.Commands {
			t.Commands = append(t.Commands, c.Text)
		}
		if o.Err != nil {
			t.Error = o.Err.Error()
		}
		out.Targets = append(out.Targets, t)
	}
	return out
}

// nonNil returns an empty list for nil, because JSON has null for nil.
func nonNil[T any](l []T) []T { return append([]T{}, l...) }

// samples returns two servers for each service, one IPv4 and one IPv6, with addresses reserved for
// documentation.
func samples(cfg *config.Config) adapter.Pools {
	all := adapter.Services{}
	for _, s := range cfg.Services {
		servers := []pool.Server{
			{Name: "sample-1", Addr: netip.MustParseAddr("192.0.2.1"), Port: 8080, Weight: 100, State: pool.Active},
			{Name: "sample-2", Addr: netip.MustParseAddr("2001:db8::2"), Port: 8080, Weight: 100, State: pool.Active},
		}
		pool.AssignIDs(servers)
		all[s.Name] = pool.Service{Name: s.Name, Servers: servers}
	}
	return adapter.Pools{Services: all, Node: pool.Node{Name: "sample-lb", Addr: netip.MustParseAddr("192.0.2.9")}}
}
