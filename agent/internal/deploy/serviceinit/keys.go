package serviceinit

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/x/suggest"
)

// keyPlan is the host keys of a service after the command.
type keyPlan struct {
	keys          install.Keys
	adds, removes bool
}

func keyStore(service string) install.Installer { return install.New(install.Spec{Service: service}) }

// planKeys returns the keys that this host will have to decrypt the service's releases, after the
// command has added or removed some. present has the keys on disk, and readErr is from reading them.
func planKeys(present install.Keys, readErr error, o Options) (p keyPlan, err error) {
	damaged := errors.Is(readErr, install.ErrDamagedKey)
	switch {
	case errors.Is(readErr, fs.ErrPermission) && o.RemoveKey == "":
		// Continue without the keys, so that a dry run needs no sudo.
	case damaged && (o.Key != nil || o.Remove):
		// A new key replaces the damaged ones, and a removal deletes them.
	case readErr != nil:
		return p, setup.WithSudo(readErr)
	}
	if o.Key != nil && o.Key.ID() == o.RemoveKey {
		return p, errors.New("-key-file and -remove-key name the same key")
	}

	removeAll := o.Remove && !o.forOtherHost()
	p.keys = slices.DeleteFunc(slices.Clone(present), func(k bundle.HostKey) bool {
		return removeAll || k.ID() == o.RemoveKey
	})
	p.removes = len(p.keys) < len(present) || (damaged && removeAll)

	// A damaged file is written again, even if it has the new key.
	if o.Key != nil && (damaged || !slices.Contains(p.keys, *o.Key)) {
		p.keys = slices.DeleteFunc(p.keys, func(k bundle.HostKey) bool { return k.ID() == o.Key.ID() })
		p.keys = append(p.keys, *o.Key)
		p.adds = true
	}
	return p, nil
}

// forOtherHost reports whether the command only writes files, with units that this host does not
// load.
func (o *Options) forOtherHost() bool {
	return o.NoStart && !o.DryRun && o.UnitDir != packageUnitDir
}

// withFiles returns a resolver for a host with keys, where the Compose files may come with a release.
// Those never rename the project.
func withFiles(resolve resolver, present install.Spec) resolver {
	return func(s install.Spec) (install.Spec, error) {
		known := s.Compose == present.Compose && present.Project != ""
		switch {
		case known && (s.AwaitsFiles() || install.New(s).HasFiles()):
			s.Project = present.Project
			if len(s.Overrides) == 0 {
				s.Overrides = present.Overrides
			}
		case s.AwaitsFiles():
			s.Project = s.FolderProject()
		default:
			return resolve(s)
		}
		return s, nil
	}
}

// checkKeys returns an error unless the keys fit the service.
func (s *serviceRun) checkKeys() error {
	if s.RemoveKey != "" && !s.keys.removes {
		s.Note("Warning: this host does not have the key of -remove-key.")
	}

	spec := s.plan.spec
	switch {
	case spec == nil && s.Key == nil:
		// The service has no installer, and gets no key.
	case len(s.keys.keys) == 0:
		if spec.Dir != "" && !s.keys.removes {
			return errors.New("-dir needs -key-file; '" +
				suggest.Command("gossip service keygen") + "' writes the keys")
		}
	case spec == nil, spec.Compose == "" && spec.Dir == "":
		return fmt.Errorf("with a key, %s needs a directory for its files; use -compose or -dir", s.Name)
	default:
		return s.installer().CheckFolder()
	}
	return nil
}

// checkKeyRemoval refuses to remove a key that a restart or a rollback needs.
func (s *serviceRun) checkKeyRemoval(ctx context.Context) error {
	if s.RemoveKey == "" || !s.keys.removes {
		return nil
	}
	own, err := s.agent.release(ctx, s.Name)
	var status api.DeployStatus
	if err == nil {
		status, err = s.agent.DeployStatus(ctx, s.Name)
	}
	if err != nil {
		return fmt.Errorf("it is not known whether the release needs the key: %w", err)
	}

	// During a rollout, the release of this host may differ from that of the cluster.
	for _, id := range []bundle.ID{{Tag: status.Release, Files: status.Files}, bundle.IDOf([]byte(own))} {
		if id.Key() == s.RemoveKey {
			return fmt.Errorf("the release %s needs the key %s; deploy with another key first", id, id.Key())
		}
	}
	return nil
}

// onlyKeys reports whether the command is about keys alone.
func (s *serviceRun) onlyKeys() bool {
	onlyKeysChange := s.result.KeysChanged && !s.changesFiles()
	onlyKeyOptions := !s.service.Describes && (s.Key != nil || s.RemoveKey != "")
	return onlyKeysChange || onlyKeyOptions
}

// changeKeys saves the planned keys. That is not undone after a failed install: the folder may then
// have files that need the key.
func (s *serviceRun) changeKeys(ctx context.Context) error {
	if !s.result.KeysChanged {
		return nil
	}
	in := keyStore(s.Name)
	if s.plan.spec != nil {
		in = s.installer()
	}
	return setup.WithSudo(in.SetKeys(ctx, s.keys.keys))
}

// confirmsKeys reports whether h is this host, and has the keys that the command has set.
func (s *serviceRun) confirmsKeys(h api.DeployHost) bool {
	if h.Name != s.agent.Name {
		return false
	}
	if h.Accepts == nil {
		return len(s.result.Keys) == 0
	}
	return slices.Equal(h.Accepts.Keys, s.result.Keys)
}

// Confirm waits until the agent reports the changed keys, so that a deploy can follow at once.
// After an error or a timeout, it only warns.
func (s *serviceRun) Confirm(ctx context.Context) {
	if s.plan.spec == nil || !s.result.KeysChanged {
		return
	}
	if _, err := s.agent.release(ctx, s.Name); err != nil { // no deploy includes this host yet
		return
	}

	ctx, cancel := context.WithTimeout(ctx, setup.DefaultTimeout)
	defer cancel()
	for {
		status, err := s.agent.DeployStatus(ctx, s.Name)
		if slices.ContainsFunc(status.Hosts, s.confirmsKeys) {
			return
		}
		if err != nil || life.Sleep(ctx, 2*setup.AskPause) != nil {
			s.Note("Warning: the agent has not confirmed the keys; see '" +
				suggest.Command("gossip deploy", s.Name) + "'.")
			return
		}
	}
}
