package record

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// This file keeps the table of package route, and the records of the services in it.

// Service returns the name of the record of a service. The route in the name of a claim has slashes,
// and can be too long for a file.
func Service(name string) string {
	if service, claimed, ok := strings.Cut(name, "@"); ok {
		name = fmt.Sprintf("%s@%.12x", service, sha256.Sum256([]byte(claimed)))
	}
	return ServicePrefix + name
}

// Expand returns a configuration with the services and routes of the saved table.
func Expand(cfg *config.Config) (*config.Config, error) {
	if !slices.ContainsFunc(cfg.Services, func(s config.Service) bool { return s.Name == config.AllServices || s.IsRoutes() }) {
		return cfg, nil
	}

	// Read the files first. A running gossip-lbsync saves the table before it writes them.
	files, err := backendNumbers(cfg.Targets)
	if err != nil {
		return nil, err
	}
	var table route.Table
	if _, err := Peek(cfg.StateDir).Load(Found, &table); err != nil {
		if _, damaged := errors.AsType[*unreadableError](err); !damaged {
			return nil, err
		}
		table = route.Table{}
	}

	rules := cfg.Rules()
	if rules.All == nil {
		table.Services = nil
		table.Known = false
	}
	if len(rules.Domains) == 0 {
		return cfg.Expand(route.Table{Known: table.Known, Services: table.Services}), nil
	}
	return cfg.Expand(table.Resume(files)), nil
}

func backendNumbers(targets []config.Target) (numbers route.Numbers, err error) {
	for _, t := range targets {
		if t.HAProxy == nil || t.HAProxy.RouteBackend == "" {
			continue
		}
		var texts [2][]byte
		for i, path := range []string{t.Files[0].Dest, config.MapPath(t.Files[0].Dest)} {
			if texts[i], err = os.ReadFile(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return numbers, err
			}
		}
		numbers.Scan(t.HAProxy.RouteBackend, string(texts[0]), string(texts[1]))
	}
	return numbers, nil
}

// Prune deletes the records of found services that next lacks, and the table if next needs none. If
// such a service returned with its old servers, other programs might have their ports. earlier is
// the configuration before next, or next itself.
func (s *Store) Prune(earlier, next *config.Config) error {
	var unused []string
	if !next.Rules().Any() {
		unused = append(unused, Found)
	}
	for _, old := range earlier.Services {
		if old.Found {
			unused = append(unused, Service(old.Name))
		}
	}
	// Those of claims are also recognised after a crash.
	files, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("state: %w", err)
	}
	for _, f := range files {
		name, isRecord := strings.CutSuffix(f.Name(), ".json")
		if isRecord && strings.HasPrefix(name, ServicePrefix) && strings.Contains(name, "@") {
			unused = append(unused, name)
		}
	}

	used := map[string]bool{}
	for _, service := range next.Services {
		used[Service(service.Name)] = true
	}
	for _, name := range unused {
		if used[name] {
			continue
		}
		if err := s.Delete(name); err != nil {
			return err
		}
	}
	return nil
}

// Delete deletes a record, if it exists.
func (s *Store) Delete(name string) error {
	if err := os.Remove(filepath.Join(s.dir, name+".json")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("state: %w", err)
	}
	return nil
}
