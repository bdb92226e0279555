//go:build linux

package bench

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
)

// Names of columns.
const gossip, serf = "gossip", "Serf"

const serfVersion = "0.11.0"

// agentKind is a program and how its agents run.
type agentKind struct {
	label, path string
	flags       []string
	plain       bool // gossip agents have no invitation, and so no name or key
	dns         bool // gossip agents answer DNS on dnsPort
	http        bool // gossip agents answer HTTP on httpPort
	hosts       bool // each agent has its own network namespace
	ownRun      bool // each agent has its own /run, which is below rootOf
	failures    bool // the cluster records which members the agents mark as failed
}

// gossip completes k with the program gossip.
func (b *bench) gossip(k agentKind) agentKind {
	k.label = gossip
	k.path = b.set.gossip
	return k
}

// lbsync returns the absolute path of gossip-lbsync, which is beside the agent.
func (b *bench) lbsync() (string, error) {
	return filepath.Abs(filepath.Join(filepath.Dir(b.set.gossip), "gossip-lbsync"))
}

// gossipAndSerf returns k for gossip and for Serf.
func (b *bench) gossipAndSerf(k agentKind) []agentKind {
	return append([]agentKind{b.gossip(k)}, b.serf(k)...)
}

// gossipAndConsul returns k for gossip, and Consul if it is installed.
func (b *bench) gossipAndConsul(k agentKind) []agentKind {
	kinds := []agentKind{b.gossip(k)}
	if b.set.peers {
		if path := b.installed("consul", "version"); path != "" {
			kinds = append(kinds, agentKind{label: consul, path: path, hosts: k.hosts})
		}
	}
	return kinds
}

// serf returns k as a kind of agent that runs Serf, which it builds once in the user's cache
// directory. The list is empty if other programs are not measured, or if Serf cannot be built.
func (b *bench) serf(k agentKind) []agentKind {
	if !b.set.peers {
		return nil
	}

	cache, err := os.UserCacheDir()
	dir := filepath.Join(cache, "gossip-bench", "serf-"+serfVersion+"-"+runtime.Version())
	k.label = serf
	k.path = filepath.Join(dir, "serf")
	_, statErr := os.Stat(k.path)
	cached := statErr == nil
	if err == nil && !cached {
		build := exec.CommandContext(b.ctx, "go", "install", "github.com/hashicorp/serf/cmd/serf@v"+serfVersion)
		build.Env = append(os.Environ(), "GOFLAGS=", "CGO_ENABLED=", "GOBIN="+dir)
		build.Stderr = os.Stderr
		err = build.Run()
	}
	if err != nil {
		b.note("**Not measured**: Serf could not be built (%v).", err)
		return nil
	}

	b.note("Serf %s.", serfVersion)
	return []agentKind{k}
}

var versionPattern = regexp.MustCompile(`\d+\.\d+\.\d+`)

// installed returns the path of a program and notes its version. It returns "" if it is missing.
// It looks in PATH, and then in the folders.
func (b *bench) installed(program, versionFlag string, folders ...string) string {
	path, err := exec.LookPath(program)
	// Debian's daemons are not in the PATH of ordinary users.
	for _, folder := range append(folders, "/usr/sbin") {
		if err != nil {
			path, err = exec.LookPath(filepath.Join(folder, program))
		}
	}
	if err != nil {
		b.note("**Not measured**: %s is not installed.", program)
		return ""
	}
	out, _ := exec.CommandContext(b.ctx, path, versionFlag).CombinedOutput() //nolint:gosec // constants
	b.note("%s %s.", program, versionPattern.Find(out))
	return path
}
