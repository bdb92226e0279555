package haproxy

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"

	"github.com/gossip/gossip/lbsync/internal/atomicfile"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
)

// A new worker of HAProxy counts every server as up until a check fails. Until then, clients reach
// servers that are down, or that are down on purpose, such as the replicas of a database. So
// generated backends load the states of their servers from a file (server-state-file-name), which
// is written before a reload.

// opRunning is the srv_op_state of a server with traffic.
const opRunning = 2

// noState is a server-state-file without servers: only the version of the format.
const noState = "1\n"

// statePath returns the path of the server-state-file for a configuration file.
func statePath(dest string) string { return dest + ".state" }

// EmptyState returns the server-state-file that a generated file needs at the first start.
func EmptyState(dest string) (path string, data []byte) { return statePath(dest), []byte(noState) }

// startsDown reports whether a server is down in the new worker until its checks pass, based on the
// reports of the old worker. A server without a result of a check is down, unless no other server
// is up.
func startsDown(have map[string]plan.Server, name string, addr netip.AddrPort) bool {
	got, known := have[name]
	up := func(s plan.Server) bool { return s.Up() && !s.InMaint() }
	known = known && got.Addr == addr
	if known && (got.HealthKnown() || up(got)) {
		return !up(got)
	}
	for _, s := range have {
		if up(s) {
			return true
		}
	}
	return false
}

// stateOf returns the server-state-file for the backends from the states in the running worker.
// Each row has the address and port of the configuration, because HAProxy prefers a port in this
// file to the one in its configuration.
func stateOf(backends []plan.Backend, have plan.Actual) []byte {
	var b bytes.Buffer
	b.WriteString(noState)
	for _, be := range backends {
		id := 0
		for _, s := range have[be.Name] {
			id = s.BackendID
		}
		for _, want := range be.Servers {
			got, known := have[be.Name][want.Name]
			known = known && got.Addr == want.Addr
			if want.Disabled || want.Opaque || !want.Checked() || !be.Probation && !known {
				continue // the configuration decides
			}
			op := opRunning
			result := 0
			admin := 0
			weight := want.Weight
			if startsDown(have[be.Name], want.Name, want.Addr) {
				op = 0
			}
			if known {
				result = got.CheckResult
				if got.Stopping() {
					op = got.Op
				}
			}
			if want.Agent() && got.AgentChecked() && want.Weight > 0 && got.Initial == want.Weight { // keep the state set by the agent
				admin = got.Admin & (cli.AdminMaint | cli.AdminDrain)
				weight = got.Weight
			}
			if known && be.KeepsWeight(want, got) {
				weight = got.Weight
			}
			if known && be.KeepsState(want) {
				admin = got.Admin & (cli.AdminMaint | cli.AdminDrain)
			}
			// be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight srv_iweight
			// srv_time_since_last_change srv_check_status srv_check_result srv_check_health srv_check_state
			// srv_agent_state bk_f_forced_id srv_f_forced_id srv_fqdn srv_port srvrecord; with a check status of 0
			// HAProxy would never check the server
			fmt.Fprintf(&b, "%d %s %d %s %s %d %d %d %d %d 1 %d 0 0 0 0 1 - %d -\n", id, be.Name, want.ID, want.Name, want.Addr.Addr(),
				op, admin, weight, want.Weight, int(got.Since.Seconds()), result, want.Addr.Port())
		}
	}
	return b.Bytes()
}

// saveState writes the server-state-file. HAProxy prints warnings if it is missing, and for each
// server that is down in it. If HAProxy does not start with warnings (zero-warning), the file
// contains no servers.
func (a *Adapter) saveState(data []byte) error {
	if a.Templated() || a.socket == nil {
		return nil
	}
	a.main.read()
	if a.main.strict {
		data = []byte(noState)
	}
	path := statePath(a.cfg.Files[0].Dest)
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, data) {
		return nil
	}
	if err := atomicfile.Write(path, data, atomicfile.Options{}); err != nil {
		return fmt.Errorf("the state of the servers for the next worker could not be saved: %w", err)
	}
	return nil
}

// useEmptyState changes a file in a temporary directory to use an empty state file beside it.
// Without one, HAProxy prints a warning, and rejects the configuration if zero-warning is set.
func useEmptyState(candidate string, text []byte, state string) error {
	empty := statePath(candidate)
	if err := os.WriteFile(empty, []byte(noState), 0o600); err != nil {
		return err
	}
	return os.WriteFile(candidate, bytes.ReplaceAll(text, []byte(quote(state)), []byte(quote(empty))), 0o600)
}
