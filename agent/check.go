package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// Check validates what Start would use: addresses, the size of the tags, folders, tokens, certificates, and the keys and files of DNS.
// It does not listen, write, or contact other members, so it can run beside an agent with the same configuration. It takes the place of Start.
func (a *Agent) Check(ctx context.Context) error {
	defer func() { _ = a.life.Stop(ctx) }() // nothing was started
	var err error
	if a.addrs, err = a.cfg.Addresses(ctx); err != nil {
		return err
	}
	if err := a.cluster.Check(); err != nil {
		return err
	}
	for _, file := range []struct{ setting, path string }{{"snapshot_path", a.cfg.SnapshotPath}, {"tags_file", a.cfg.TagsFile}} {
		if file.path == "" {
			continue
		}
		if _, err := os.Stat(filepath.Dir(file.path)); err != nil {
			return fmt.Errorf("the folder of %s must exist: %w", file.setting, err)
		}
	}
	if err := a.openFrontend(); err != nil {
		return err
	}
	if a.addrs.DNS == "" {
		return nil
	}
	bridge, err := a.newDNS()
	if err != nil {
		return err
	}
	return bridge.Close()
}
