package setup

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/gossip/gossip/agent/x/suggest"
)

const watcherUnit = "gossip-containers.service"

// EnableWatcher enables the watcher of containers, and returns when that has started. It restarts one that
// runs, which may hang. If the start fails, a unit that was disabled is disabled again.
func EnableWatcher(ctx context.Context) error {
	if !hasSystemd() {
		return fmt.Errorf("this host has no systemd; on Linux, let your service manager run '%s'",
			suggest.Command("gossip containers watch"))
	}
	props, err := showUnit(ctx, watcherUnit)
	switch {
	case err != nil:
		return err
	case props["LoadState"] == "not-found":
		return errors.New("this host has no " + watcherUnit + "; install the package, or that file from the archive")
	case os.Geteuid() != 0:
		return fmt.Errorf("only root can enable %s; run '%s'", watcherUnit, suggest.Command("gossip containers on"))
	}

	if err := Systemctl(ctx, "enable", watcherUnit); err != nil {
		return err
	}
	if Systemctl(ctx, "restart", watcherUnit) == nil {
		return nil
	}
	err = errors.New("the watcher does not start; see 'sudo journalctl -u gossip-containers'")
	if !props.service().enabled {
		err = errors.Join(err, Systemctl(context.WithoutCancel(ctx), "disable", "--now", watcherUnit))
	}
	return err
}

// DisableWatcher stops and disables the watcher of containers, if this host has its unit.
func DisableWatcher(ctx context.Context) error {
	if !hasSystemd() {
		return nil
	}
	props, err := showUnit(ctx, watcherUnit)
	if err != nil || props["LoadState"] != "loaded" {
		return err
	}
	if os.Geteuid() != 0 {
		return fmt.Errorf("only root can disable %s; run '%s'", watcherUnit, suggest.Command("gossip containers off"))
	}
	return Systemctl(ctx, "disable", "--now", watcherUnit)
}
