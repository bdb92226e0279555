package problems

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// InvalidTags describes the tags of a member that should publish a service, but cannot be read. It
// skips the services that the member has registered, because their tags are ignored anyway. If only is
// not empty, it also skips all services with another name.
func InvalidTags(tags map[string]string, registered []service.Instance, only string) []string {
	relevant := maps.Clone(tags)
	for key, value := range tags {
		name, publishes := strings.CutPrefix(key, service.TagPrefix)
		if key == "role" {
			name = value
		} else if !publishes {
			continue
		}
		isRegistered := slices.ContainsFunc(registered, func(i service.Instance) bool { return i.Name == name })
		isOther := only != "" && !strings.EqualFold(name, only)
		if isRegistered || isOther {
			delete(relevant, key)
		}
	}

	_, err := service.FromTags(relevant)
	var joined interface{ Unwrap() []error }
	if !errors.As(err, &joined) {
		return nil
	}
	var texts []string
	for _, cause := range joined.Unwrap() {
		texts = append(texts, "a service is not published because of the "+cause.Error())
	}
	return texts
}

// addInvalidTags adds one problem for all live members with invalid tags.
func (l *List) addInvalidTags(members []api.Member) {
	causes := map[string]string{} // the first of each member
	for _, m := range members {
		if m.Status != api.StatusAlive || m.External {
			continue
		}
		if invalid := InvalidTags(m.Tags, m.Registered, ""); len(invalid) > 0 {
			causes[m.Name] = invalid[0]
		}
	}
	if len(causes) == 0 {
		return
	}

	names := slices.Sorted(maps.Keys(causes))
	remedy := "correct the tags of " + phrase.Some(names) + " with `" +
		suggest.Command("gossip tags set") + "`, or where they are configured"
	f := NewFinding(api.LevelWarn, codes.InvalidTags, checkMembers, remedy, "on %s, %s", names[0], causes[names[0]])
	l.addAbout(names, "has an invalid tag", "have invalid tags", f)
}
