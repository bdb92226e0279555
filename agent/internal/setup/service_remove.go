package setup

import (
	"fmt"
	"maps"
	"slices"

	svc "github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// checkTagsAfterRemoval refuses to remove a definition that hides a tag of the same service. The tag would
// publish the host again, without the check and the drain, and while its program still runs.
func (s *ServiceRun) checkTagsAfterRemoval() error {
	own, elsewhere := s.definitions()
	if own == nil {
		return nil
	}

	var remaining []svc.Instance
	for _, d := range elsewhere {
		remaining = append(remaining, svc.Instance{Name: d.Name, Port: d.Port})
	}
	for _, i := range s.Agent.Instances {
		if i.ID != own.ID {
			remaining = append(remaining, i.Instance)
		}
	}

	tags := s.memberTags()
	fromTags, _ := svc.FromTags(tags) // a tag that cannot be read publishes nothing
	for _, tag := range fromTags {
		hides := func(i svc.Instance) bool { return i.Overrides(tag) }
		if !hides(svc.Instance{Name: own.Name, Port: own.Port}) || slices.ContainsFunc(remaining, hides) {
			continue
		}

		key := svc.TagPrefix + tag.Name
		if _, tagged := tags[key]; !tagged {
			key = "role"
		}
		return fmt.Errorf("the tag %s=%s would still publish %s on this host; "+
			"first run '%s', or remove the tag from the settings",
			key, tags[key], s.Name, suggest.Command("gossip tags rm", key))
	}
	return nil
}

// memberTags returns the tags of the running agent, which include changes at run time, or else those of the
// settings.
func (s *ServiceRun) memberTags() map[string]string {
	if s.Agent.Client != nil {
		return s.Agent.Tags
	}
	tags := map[string]string{}
	maps.Copy(tags, s.Config.Tags)
	if s.Config.Role != "" {
		tags["role"] = s.Config.Role
	}
	return tags
}
