package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/osservice"
)

// This file has the rules of Options.Service that Windows and macOS share.

// installation is what the service lacks on the disk.
type installation struct {
	dirs    bool
	program []byte // nil keeps the installed program
}

func (i installation) needed() bool { return i.dirs || i.program != nil }

// locateInstalled gives the options the directories of the service. It refuses others, because it
// cannot know who else may read or replace them.
func (o *Options) locateInstalled() error {
	paths := o.installer.paths()
	switch {
	case o.DNS:
		return errors.New("-dns needs systemd-resolved; without -dns, the command prints what the resolver of this host needs")
	case o.ConfigDir != "" && !samePath(o.ConfigDir, paths.ConfigDir):
		return fmt.Errorf("the service has its settings in %s; leave out -config-dir", paths.ConfigDir)
	case o.DataDir != "" && !samePath(o.DataDir, paths.DataDir):
		return fmt.Errorf("the service has its data in %s; leave out -data-dir", paths.DataDir)
	}

	o.ConfigDir = paths.ConfigDir
	o.DataDir = paths.DataDir
	if o.NoStart { // as for a dry run
		return nil
	}
	return o.installer.checkRights()
}

// samePath compares two paths as the system does: on Windows, it ignores the case of letters.
func samePath(a, b string) bool {
	rel, err := filepath.Rel(a, b)
	return err == nil && rel == "."
}

// checkInstalledPaths refuses settings that would put keys or data outside of the closed directories.
func (h host) checkInstalledPaths() error {
	paths := h.installer.paths()
	for _, s := range []struct{ key, dir, want string }{
		{"data_dir", h.cfg.DataDir, paths.DataDir},
		{"keyring_file", filepath.Dir(h.cfg.KeyringFile), paths.DataDir},
		{"invitation_file", filepath.Dir(h.cfg.InvitationFile), paths.ConfigDir},
	} {
		if origin := h.origins[s.key]; origin != "" && !samePath(s.dir, s.want) {
			return fmt.Errorf("the service does not work with %s in %s; copy its files to %s, and remove that setting",
				s.key, origin, s.want)
		}
	}
	return nil
}

// hasInstalledService reports whether Options.Service has created a service on this host.
func hasInstalledService(ctx context.Context) bool {
	m, err := systemInstaller()
	if err != nil || m == nil {
		return false
	}
	s, err := m.state(ctx)
	return err == nil && !s.missing && !s.foreign
}

// planInstallation makes the checks for Options.Service, and returns what the service lacks.
func (h host) planInstallation(ctx context.Context, opts Options) (installation, error) {
	if h.service.foreign {
		return installation{}, fmt.Errorf("this host has a service %q that -service has not created; "+
			"keep it, or replace it as %s describes", osservice.Name, h.installer.manual())
	}
	// The answers of an agent that was started by hand would pass for those of the service.
	if !h.service.active && h.agentListens(ctx) {
		return installation{}, fmt.Errorf("an agent that is not the service answers at %s; stop it first", h.agent.Addr)
	}

	self, err := os.Executable()
	if err != nil {
		return installation{}, err
	}
	program, err := os.ReadFile(self)
	if err != nil {
		return installation{}, err
	}
	if h.service.missing {
		return installation{dirs: true, program: program}, nil
	}

	// An existing service gets back only what was deleted. A script that repeats the command with
	// an old program must not undo an upgrade.
	paths := h.installer.paths()
	lacks := installation{dirs: isMissing(paths.ConfigDir) || isMissing(paths.DataDir)}
	if isMissing(paths.Program) {
		lacks.program = program
	} else if !hasContent(paths.Program, program) {
		opts.Note(fmt.Sprintf("The service keeps %s, which differs from this program. To upgrade it, see %s.",
			paths.Program, h.installer.manual()))
	}
	return lacks, nil
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func hasContent(path string, want []byte) bool {
	data, err := os.ReadFile(path)
	return err == nil && bytes.Equal(data, want)
}

// install creates the directories and the program. It must precede the first secret file.
func (h host) install(lacks installation, log *undoLog) error {
	if lacks.dirs {
		if err := h.installer.makeDirs(log); err != nil {
			return err
		}
	}
	if lacks.program != nil {
		return h.installer.putProgram(lacks.program, log)
	}
	return nil
}

// agentListens reports whether an agent answers at the RPC address. It sends no token, because the
// port of a stopped service may belong to any user.
func (h host) agentListens(ctx context.Context) bool {
	err := withAgent(ctx, client.Config{Addr: h.agent.Addr}, func(context.Context, *client.Client) error { return nil })
	return err == nil || errors.Is(err, client.ErrAuth)
}

// awaitListening waits until a started agent answers. launchd only knows that a process exists.
func (h host) awaitListening(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, StepTimeout)
	defer cancel()

	for !h.agentListens(ctx) {
		if h.agentEnded(ctx) {
			return errEnded
		}
		if life.Sleep(ctx, AskPause) != nil {
			return fmt.Errorf("it does not answer at %s", h.agent.Addr)
		}
	}
	return nil
}

// connection returns how to reach the agent now. The local token of an installed service changes
// with each start.
func (h host) connection() client.Config {
	cfg := h.agent
	if h.installer != nil && cfg.AuthKey == "" {
		cfg.AuthKey = h.installer.paths().Token(cfg.Addr)
	}
	return cfg
}

// noteNetworkNeeds prints what the firewall and the resolver need. The command changes neither.
func (h host) noteNetworkNeeds(opts Options) {
	opts.Note(fmt.Sprintf("Firewall: the members must reach port %d, UDP and TCP. %s", h.bind.Port(), h.installer.firewallHint()))
	if dns, err := loopbackDNS(h.cfg); err == nil {
		zone := strings.Trim(h.cfg.DNSZone, ".")
		opts.Note(fmt.Sprintf("Resolver: to look up names in .%s on this host, %s", zone, h.installer.resolverHint(zone, dns)))
	}
}
