package tags

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"

	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/internal/system/jsontext"
	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/agent/x/textfile"
)

const (
	fileName      = "tag-changes.json" // in the data directory
	formatVersion = 1
)

type saved struct {
	Format  int               `json:"format"`
	Changes map[string]change `json:"changes"`
}

// Restore applies the changes that are saved in the data directory, and saves all further ones
// there until Close. Call it before the tags are announced. It does nothing if dir is "" or there
// is a tags file. unusable is why there is no directory although one is configured, or nil.
func (s *Set) Restore(dir string, unusable error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.File != "" {
		return nil
	}
	s.file.Unusable = unusable
	if dir == "" {
		return nil
	}

	path := filepath.Join(dir, fileName)
	data, err := atomicfile.Read(path)
	if err != nil {
		return err
	}
	if err := format.CheckJSON(path, data, formatVersion); err != nil {
		return err
	}
	s.file.Path = path
	s.file.Log = s.cfg.Log

	// A missing file, for which data is nil, has no changes. A damaged one is set aside.
	var last saved
	if err := json.Unmarshal(data, &last); err != nil && data != nil {
		s.file.SetAside(err, "set its tags again with '"+suggest.Command("gossip tags")+"'")
		last = saved{}
	}
	if len(last.Changes) == 0 {
		return nil
	}

	// If the setting of a tag has changed since the change at run time, the setting wins.
	for key, c := range last.Changes {
		if !sameValue(c.Setting, lookup(s.configured, key)) {
			s.cfg.Log.Info("a changed setting replaces a tag that was changed at run time", "tag", key)
			delete(last.Changes, key)
		}
	}
	if _, err := s.adopt(s.configured, last.Changes); err != nil {
		return fmt.Errorf("the configured tags and those in %s do not fit together: %w; "+
			"shorten the configured tags, or delete that file", path, err)
	}

	s.cfg.Log.Info("restored the tags that were changed at run time", "tags", len(s.changes), "file", path)

	// Write the file again only if changes were dropped above. A failed save is logged and repeated.
	s.file.Assume(data)
	_ = s.saveChanges()
	return nil
}

// Close ends the use of the data directory.
func (s *Set) Close() { s.file.Close() }

// saveChanges writes the changes that differ from their settings. The caller holds mu.
func (s *Set) saveChanges() error {
	changes := maps.Clone(s.changes)
	maps.DeleteFunc(changes, func(_ string, c change) bool { return sameValue(c.Value, c.Setting) })
	if len(changes) == 0 {
		return s.file.Save(nil)
	}
	data, err := json.Marshal(saved{formatVersion, changes})
	if err != nil {
		return err
	}
	return s.file.Save(data)
}

// readTagsFile reads Serf's tags file, if there is one. All its tags count as changes made at run
// time. Of a truncated file, it uses the complete tags, with a warning.
func (s *Set) readTagsFile() error {
	path := s.cfg.File
	if path == "" {
		return nil
	}
	data, err := textfile.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("failed to read tags file: %w", err)
	}

	var tags map[string]string
	if err := jsontext.Unmarshal(data, &tags); err != nil {
		texts, cutOff := atomicfile.Salvage(data, '{')
		if !cutOff {
			return fmt.Errorf("failed to decode tags file %s: want a JSON object of strings: %w", path, err)
		}
		s.cfg.Log.Warn("the tags file is damaged and tags may be missing; set them again with '"+
			suggest.Command("gossip tags")+"'",
			"file", path)

		// Keys and values alternate. The last key may have lost its value.
		tags = map[string]string{}
		for i := 0; i+1 < len(texts); i += 2 {
			tags[texts[i]] = texts[i+1]
		}
	}

	for key, value := range tags {
		s.changes[key] = change{Value: &value}
	}
	if len(tags) > 0 {
		s.cfg.Log.Info(fmt.Sprintf("Restored %d tag(s) from %s", len(tags), path))
	}
	return nil
}

func (s *Set) writeTagsFile(tags map[string]string) error {
	if s.cfg.File == "" {
		return nil
	}
	data, err := json.MarshalIndent(tags, "", "  ")
	if err != nil {
		return fmt.Errorf("failed to encode tags: %w", err)
	}
	if err := safefile.Write(s.cfg.File, data, safefile.Options{}); err != nil {
		return fmt.Errorf("failed to write tags file: %w", err)
	}
	return nil
}
