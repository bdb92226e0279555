package desired

import "github.com/gossip/gossip/agent/internal/registry/definition"

// gossip 0.11.0 had other rules for names, routes, ranges and the labels of images. An upgrade must not
// rename or refuse an instance that serves, so each instance that 0.11.0 has registered keeps the rules on
// which it depends, for as long as it has its ID. An instance that is new never gets them.

// inheritedRules returns the rules that a registration may pass on to the next one of its ID.
func (r Registration) inheritedRules() definition.KeptRules {
	if r.ID == "" {
		return definition.KeptRules{}
	}
	kept, recorded := definition.ParseKeptRules(r.Notes)

	// The labels of the image can make an instance depend on further rules, so until they count, all are open.
	if !recorded || kept.Image {
		kept.Suffix = true
		kept.Route = kept.Route || hasRoute(r.Tags)
		kept.Image = true
	}
	for key := range r.Meta {
		kept.Range = kept.Range || rangeKey.MatchString(key)
	}
	return kept
}

// runsSinceUpgrade reports whether the container's process has got its instances without the labels of
// the image. A check or an ignored port of the image could stop their traffic in the middle of an upgrade.
func (r *reading) runsSinceUpgrade() bool {
	if r.Process == "" {
		return false
	}
	for _, registered := range r.registered {
		if registered.Meta[definition.ProcessMeta] == r.Process && registered.inheritedRules().Image {
			return true
		}
	}
	return false
}

// keptRules returns the rules of 0.11.0 that the instance of a port has, and still needs. before is its
// registration, or the zero value.
func (r *reading) keptRules(before Registration, port string, all labels) definition.KeptRules {
	kept := definition.KeptRules{Image: r.imageWaits}

	// In 0.11.0, each other published port gave the name a suffix. Another name means that the user has
	// changed the service, so the instance has nothing to lose.
	name := all["name"].value
	hadSuffix := all["name"].port == "" && r.published[port+"/tcp"] && len(r.published) > 1
	if hadSuffix && (r.sharingName > 1 || before.Name != name) {
		name += "-" + port
	}
	if before.Name != name {
		return kept
	}

	inherited := before.inheritedRules()
	_, hasRange := all.firstRange()
	kept.Suffix = inherited.Suffix && name != all["name"].value && r.sharingName == 1
	kept.Route = inherited.Route && r.sharesRoute(all)
	kept.Range = inherited.Range && hasRange
	return kept
}
