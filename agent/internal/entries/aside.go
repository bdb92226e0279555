package entries

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/export"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/suggest"
)

// asideReason is why entries leave the store although no client has deleted them here.
type asideReason struct{ prefix, text string }

var (
	otherCluster = asideReason{"entries-other-cluster-", "belong to another cluster"}
	longAbsence  = asideReason{"entries-dropped-", "were probably deleted while this agent was away"}
)

func (r asideReason) advice(path string) string {
	return fmt.Sprintf("entries that %s were exported to %s; "+
		"delete the file, or '%s' it to overwrite these keys in this cluster",
		r.text, path, suggest.Command("gossip kv import"))
}

// setAside saves entries in the format of an export, before they are dropped. It returns the path
// of the file, or "" if there are no entries or the agent has no directory.
func (s *Store) setAside(reason asideReason, entries []*kv.Entry) (string, error) {
	if len(entries) == 0 {
		return "", nil
	}
	if s.cfg.Dir == "" {
		s.log.Warn("dropping entries that "+reason.text+"; set data_dir to keep a copy", "entries", len(entries))
		return "", nil
	}

	var data bytes.Buffer
	err := export.Write(&data, func(yield func(api.Entry) bool) {
		for _, e := range entries {
			out := ToAPI(e, withValue)
			out.Protected = s.kv.Protected(e.Key)
			if !yield(out) {
				return
			}
		}
	})

	timestamp := s.cfg.Now().UTC().Format("20060102-150405.000")
	path := filepath.Join(s.cfg.Dir, reason.prefix+timestamp+".json")
	if err == nil {
		err = safefile.Write(path, data.Bytes(), safefile.Options{})
	}
	if err != nil {
		return "", fmt.Errorf("cannot save entries that %s: %w", reason.text, err)
	}

	s.log.Warn(reason.advice(path), "entries", len(entries))
	return path, nil
}

// Problems returns messages for the operator about a store that is full or nearly full, about entries
// that were set aside in export files, and about a damaged file.
func (s *Store) Problems() (problems []string) {
	stats := s.Stats()
	lackErr := s.replicator.Lack()
	switch {
	case lackErr != nil:
		problems = append(problems, lackErr.Error())
	case stats.Size-stats.TombstonesSize > stats.Limit:
		problems = append(problems,
			"the entries exceed kv_limit, so their export cannot be imported with that limit; raise it on all agents")
	case s.kv.Free(s.cfg.Now()) < stats.Limit/10:
		deletedPercent := stats.TombstonesSize / max(stats.Size/100, 1)
		problems = append(problems, fmt.Sprintf(
			"the store is over 90 %% full, and %d %% of it records deleted keys; raise kv_limit on all agents",
			deletedPercent))
	}
	if s.file == nil {
		return problems
	}

	// Exported entries and a damaged file are reported until the operator deletes their files.
	files, _ := os.ReadDir(s.cfg.Dir) // Saved reports a folder that cannot be used
	for _, file := range files {
		path := filepath.Join(s.cfg.Dir, file.Name())
		for _, reason := range []asideReason{otherCluster, longAbsence} {
			if strings.HasPrefix(file.Name(), reason.prefix) && strings.HasSuffix(path, ".json") {
				problems = append(problems, reason.advice(path))
			}
		}
		if path == s.file.DamagedPath() {
			problems = append(problems, "the file of entries was damaged, and only other members can replace what is missing; "+
				"check the disk, run '"+suggest.Command("gossip kv verify")+"', and delete "+path)
		}
	}
	return problems
}
