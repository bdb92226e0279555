package serviceinit

import (
	"cmp"
	"context"

	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/setup"
)

const packageUnitDir = "/etc/systemd/system"

// changeUnits writes or removes the systemd units of the installer, and starts or stops its socket.
func (s *serviceRun) changeUnits(ctx context.Context) error {
	had := s.host.present.socket != ""
	wanted := s.plan.spec != nil
	if !had && !wanted {
		return s.service.Write(s.units)
	}

	if s.host.spec.Source() != "" && !wanted && !s.NoStart {
		// The installer is removed. It forgets its release, as the user may change the service by hand.
		if err := install.New(s.host.spec).Forget(ctx); err != nil {
			return err
		}
	}

	// If a later step fails, put the socket back into its former state.
	s.service.OnUndo(func() error {
		err := s.setSocket(ctx, had)
		if had {
			return err
		}
		// There was no socket, and the new units are removed by now. An error here may only repeat the
		// fault that has caused the undo.
		return nil
	})
	if err := s.service.Write(s.units); err != nil {
		return err
	}
	return s.setSocket(ctx, wanted)
}

// setSocket enables and starts the socket of the installer, or disables and stops it. With NoStart,
// it does not call systemd.
func (s *serviceRun) setSocket(ctx context.Context, on bool) error {
	socket := install.SocketUnit(s.Name)
	if err := setup.EnableSocket(s.UnitDir, socket, on); err != nil {
		return setup.WithSudo(err)
	}
	if s.NoStart {
		return nil
	}
	if !on {
		_ = setup.Systemctl(ctx, "stop", socket) // it fails if the unit was never loaded
		return setup.Systemctl(ctx, "daemon-reload")
	}

	reloadErr := setup.Systemctl(ctx, "daemon-reload")
	startErr := setup.Systemctl(ctx, "start", socket)
	if err := cmp.Or(reloadErr, startErr); err != nil {
		return err
	}

	unitsReplaced := s.host.present.socket != "" && len(s.units) > 0
	if unitsReplaced {
		// A running installer still has the old options, so stop it. The agent connects again, which
		// starts a new one.
		return setup.Systemctl(ctx, "stop", install.Unit(s.Name)+"@*.service")
	}
	return nil
}
