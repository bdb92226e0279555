package setup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gossip/gossip/agent/internal/deploy/install"
)

const packageUnitDir = "/etc/systemd/system"

// changeUnits writes or removes the systemd units of the installer, and starts or stops its socket.
func (s *serviceRun) changeUnits(ctx context.Context) error {
	had := s.host.present.socket != ""
	wanted := s.plan.spec != nil
	if !had && !wanted {
		return s.write(s.units)
	}

	if s.host.spec.Source() != "" && !wanted && !s.NoStart {
		// The installer is removed. It forgets its release, as the user may change the service by hand.
		if err := install.New(s.host.spec).Forget(ctx); err != nil {
			return err
		}
	}

	// If a later step fails, put the socket back into its former state.
	s.log = append(s.log, func() error {
		err := s.setSocket(ctx, had)
		if had {
			return err
		}
		// There was no socket, and the new units are removed by now. An error here may only repeat the
		// fault that has caused the undo.
		return nil
	})
	if err := s.write(s.units); err != nil {
		return err
	}
	return s.setSocket(ctx, wanted)
}

// setSocket enables and starts the socket of the installer, or disables and stops it. With NoStart,
// it does not call systemd.
func (s *serviceRun) setSocket(ctx context.Context, on bool) error {
	socket := install.SocketUnit(s.Name)
	if err := enable(s.UnitDir, socket, on); err != nil {
		return withSudo(err)
	}
	if s.NoStart {
		return nil
	}
	if !on {
		_ = systemctl(ctx, "stop", socket) // it fails if the unit was never loaded
		return systemctl(ctx, "daemon-reload")
	}

	reloadErr := systemctl(ctx, "daemon-reload")
	startErr := systemctl(ctx, "start", socket)
	if err := cmp.Or(reloadErr, startErr); err != nil {
		return err
	}

	unitsReplaced := s.host.present.socket != "" && len(s.units) > 0
	if unitsReplaced {
		// A running installer still has the old options, so stop it. The agent connects again, which
		// starts a new one.
		return systemctl(ctx, "stop", install.Unit(s.Name)+"@*.service")
	}
	return nil
}

// enable does what "systemctl enable" or "systemctl disable" does, for a socket in any folder.
func enable(dir, unit string, on bool) error {
	link := filepath.Join(dir, "sockets.target.wants", unit)
	if !on {
		return remove(link)
	}
	if err := new(undoLog).makeDir(filepath.Dir(link), owner{}, ""); err != nil {
		return err
	}
	if err := os.Symlink("../"+unit, link); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}
