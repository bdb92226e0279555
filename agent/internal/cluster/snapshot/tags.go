package snapshot

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// Other members pass on nothing about a failed member. So its tags are saved: otherwise the services
// that they publish would vanish with a restart of this agent, and with them the alerts about that host.

// tagsPrefix begins a comment with the tags of a member as JSON, a tab, and its name. No JSON means no tags.
const tagsPrefix = "# gossip:tags "

// TagsOf returns the last tags of a member; nil if it had none, or they are unknown.
func (p Previous) TagsOf(name string) (tags map[string]string) {
	if json.Unmarshal([]byte(p.Tags[name]), &tags) != nil {
		return nil
	}
	return tags
}

func tagsLine(name, tags string) string { return tagsPrefix + tags + "\t" + name + "\n" }

func (s *state) setTags(name, tags string) {
	s.tags[name] = tags
	if tags == "" {
		delete(s.tags, name)
	}
}

// replayTags applies a line of tagsLine. It returns false for all other lines.
func (s *state) replayTags(line string) bool {
	rest, ok := strings.CutPrefix(line, tagsPrefix)
	tags, name, found := strings.Cut(rest, "\t")
	if !ok || !found {
		return false
	}
	s.setTags(name, tags)
	return true
}

// recordTags records the tags of a member if they have changed.
func (j *journal) recordTags(now time.Time, m *view.Member) {
	var text []byte
	if len(m.Tags) > 0 {
		text, _ = json.Marshal(m.Tags) // strings cannot fail
	}
	if tags := string(text); tags != j.state.tags[m.Name] {
		j.state.setTags(m.Name, tags)
		j.append(now, tagsLine(m.Name, tags))
	}
}
