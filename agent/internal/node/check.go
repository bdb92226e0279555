package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/sites/gateway"
)

// Check validates what Start would use: addresses, the size of the tags, folders, tokens,
// certificates, and the keys and files of DNS. It does not listen, write, or contact other members,
// so it can run beside an agent with the same configuration. Call it instead of Start.
func (a *Agent) Check(ctx context.Context) error {
	defer func() { _ = a.life.Stop(ctx) }() // nothing was started

	var errs config.Errors
	add := func(err error) {
		if err != nil {
			errs = append(errs, err)
		}
	}

	var addrErr error
	a.addrs, addrErr = a.cfg.Addresses(ctx)
	add(addrErr)
	add(a.cluster.Check())
	add(a.checkDataDir())
	add(gateway.CheckFiles(a.cfg.Sites))

	for _, file := range a.exclusiveFiles() {
		if file.path == "" {
			continue
		}
		if _, err := os.Stat(filepath.Dir(file.path)); err != nil {
			add(fmt.Errorf("the directory of %s must exist: %w", file.setting, err))
		}
	}

	if addrErr == nil { // these parts need the addresses
		add(a.openFrontend())
		add(a.checkDNS())
	}

	if len(errs) > 0 {
		return errs
	}
	return nil
}

func (a *Agent) checkDataDir() error {
	if a.cfg.AwaitEntryHandlers && a.cfg.DataDir == "" {
		return errors.New("await_entry_handlers needs a data_dir: " +
			"otherwise each restart of the agent takes its services out of traffic")
	}
	return nil
}

func (a *Agent) checkDNS() error {
	if a.addrs.DNS == "" {
		return nil
	}
	bridge, err := a.newDNS()
	if err != nil {
		return err
	}
	return bridge.Close()
}
