package serviceinit

import (
	"context"
	"errors"
	"fmt"

	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/x/suggest"
)

func (s *serviceRun) installer() install.Installer { return install.New(*s.plan.spec) }

// decideRelease asks the agent for the release of the cluster, and sets s.result.Installs if this
// command must install it. serves means that an instance on this host gets traffic.
func (s *serviceRun) decideRelease(ctx context.Context, serves bool) error {
	needsRelease := s.Reinstall || (serves && s.changesFiles())
	value, err := s.agent.release(ctx, s.Name)
	s.result.setRelease(value)
	if err != nil && needsRelease {
		return fmt.Errorf("the release is unknown: %w", err)
	}

	hasRelease := s.result.Release != ""
	if s.Reinstall && !hasRelease {
		err := fmt.Errorf("the cluster has no release of %s; use '%s'",
			s.Name, suggest.Command("gossip deploy", s.Name, "RELEASE"))
		if !s.DryRun {
			// The first deploy may have failed here. Let the installer forget that release, or it
			// would skip it in the deploy that the error suggests.
			err = errors.Join(err, s.installer().Forget(ctx))
		}
		return err
	}

	missing := hasRelease && s.mayInstallMissing(serves) && !s.installer().Has(s.result.ID())

	// With NoWait, the agent installs a new instance later. A renamed Compose project always needs an install.
	leftToAgent := s.NoWait && len(s.agent.Instances) == 0
	startsRenamedProject := s.result.Renames && hasRelease
	s.result.Installs = s.Reinstall || startsRenamedProject || (missing && !leftToAgent)
	if s.result.Installs {
		return s.agent.checkNoMigration(ctx, s.Name)
	}
	return nil
}

// mayInstallMissing reports whether this command may install the release if the host lacks it. serves
// means that an instance on this host gets traffic.
func (s *serviceRun) mayInstallMissing(serves bool) bool {
	if s.onlyKeys() {
		// A command that only changes keys installs only if it brings the key of the release.
		return s.Key != nil && s.Key.ID() == s.result.ID().Key()
	}

	// If no file changes and the instance is out of traffic, the agent's handler may be installing the
	// release at this moment.
	return s.changesFiles() || serves
}

// install installs the release of the cluster, and returns when it passes the check.
func (s *serviceRun) install(ctx context.Context) (err error) {
	if s.Reinstall || s.result.Renames { // the installer would skip a release that it has
		if err := s.installer().Forget(ctx); err != nil {
			return err
		}
	}

	// A deploy may change the release meanwhile, so repeat until it stays the same.
	installed := ""
	for {
		release, err := s.agent.release(ctx, s.Name)
		if err != nil {
			return err
		}
		if release == installed || release == "" {
			break
		}

		installed = release
		s.result.setRelease(release)
		s.Note("installing " + s.result.ID().String())
		order := s.agent.lateOrder(ctx, s.Name)
		if err := protocol.Request(ctx, protocol.SocketPath(s.Name), order, []byte(release)); err != nil {
			return err
		}
	}

	if err = s.verify(ctx); err != nil {
		// Forget the release, or the next attempt would skip the install, and ignore a corrected
		// file.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), setup.StepTimeout)
		defer cancel()
		err = errors.Join(err, s.installer().Forget(ctx))
	}
	return err
}
