package desired

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// The labels are those of Registrator: SERVICE_KEY for all ports, and SERVICE_PORT_KEY for one.
const labelPrefix = "SERVICE_"

// skippedKeys are common in files for Registrator, and the instance is right without them.
var skippedKeys = []string{"id", "check_initial_status", "check_deregister_after"}

// rangeKey matches the key of a label for several ports, such as "30000-30002_name".
var rangeKey = regexp.MustCompile(`^\d+([-,:]\d+)+_`)

// HasLabels reports whether one of the labels may be meant for gossip.
func HasLabels(labels map[string]string) bool {
	for key := range labels {
		if strings.HasPrefix(key, labelPrefix) {
			return true
		}
	}
	return false
}

// label is a label as the user has written it.
type label struct {
	name, value string
	port        string // "" if it is for all ports
	key         string // in lower case, such as "check_http"
}

// parseLabel splits the name of a label, which begins with labelPrefix.
func parseLabel(name, value string) label {
	l := label{name: name, value: value, key: strings.ToLower(strings.TrimPrefix(name, labelPrefix))}
	digits, rest, found := strings.Cut(l.key, "_")
	if number, err := strconv.ParseUint(digits, 10, 32); found && err == nil {
		l.port = strconv.FormatUint(number, 10)
		l.key = rest
	}
	return l
}

// imageMaySet reports whether a label counts although the image has it. Such a label can only withhold
// traffic. With a name or a tag, any image could claim any service or route.
func (l label) imageMaySet() bool {
	return describesCheck(l.key) || (l.key == "ignore" && l.port != "")
}

// labels are those for one port or for all, by their keys.
type labels map[string]label

// labelsByPort are the labels of one origin. The port "" has those for all ports.
type labelsByPort map[string]labels

func (p labelsByPort) add(l label) {
	if p[l.port] == nil {
		p[l.port] = labels{}
	}
	p[l.port][l.key] = l
}

// eachLabel yields the labels for gossip in the order of their names, and whether the image has the same.
// Docker does not record who has set a label, so one with the image's value counts as the image's.
func (c *Container) eachLabel(yield func(l label, inherited bool) bool) {
	for _, name := range slices.Sorted(maps.Keys(c.Config.Labels)) {
		if strings.HasPrefix(name, labelPrefix) && !yield(parseLabel(name, c.Config.Labels[name]), c.inherits(name)) {
			return
		}
	}
}

// inherits reports whether the image has a label of the container, with the same value.
func (c *Container) inherits(name string) bool {
	value, found := c.ImageLabels[name]
	return found && value == c.Config.Labels[name]
}

// countingLabels returns the user's labels, and those of the image that count.
func (c *Container) countingLabels() (own, ofImage labelsByPort) {
	own = labelsByPort{}
	ofImage = labelsByPort{}
	for l, inherited := range c.eachLabel {
		if !inherited {
			own.add(l)
		} else if l.imageMaySet() {
			ofImage.add(l)
		}
	}

	// A user who describes a port wants it, even if the image ignores it.
	for port, all := range own {
		for _, l := range all {
			if l.value != "" {
				delete(ofImage[port], "ignore")
			}
		}
	}
	return own, ofImage
}

// merge returns the labels that apply to a port. The user's win over the image's, and then those of the
// port over those for all ports. A kind of check replaces any other kind.
func merge(port string, own, ofImage labelsByPort) labels {
	all := labels{}
	for _, layer := range []labels{ofImage[""], ofImage[port], own[""], own[port]} {
		if slices.ContainsFunc(checkKinds, func(kind string) bool { return layer[kind].value != "" }) {
			for _, kind := range checkKinds {
				delete(all, kind)
			}
		}
		for key, l := range layer {
			// An empty SERVICE_IGNORE, as from an unset variable, must not publish a port that the image hides.
			if l.value != "" || l.port != "" || all[key].port == "" {
				all[key] = l
			}
		}
	}
	return all
}

// firstRange returns a label for a range of ports, if there is one.
func (all labels) firstRange() (l label, found bool) {
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if rangeKey.MatchString(key) {
			return all[key], true
		}
	}
	return label{}, false
}

// Ignored names the settings that Registrator would use, but that have no effect here, and the labels of
// the image that hide a port of the Offer. It may be "".
func (c *Container) Ignored() string {
	var variables, inherited, skipped []string
	for _, name := range c.Config.Env {
		if strings.HasPrefix(string(name), labelPrefix) {
			variables = append(variables, string(name))
		}
	}
	for l, ofImage := range c.eachLabel {
		if ofImage && !l.imageMaySet() {
			inherited = append(inherited, l.name)
		} else if slices.Contains(skippedKeys, l.key) {
			skipped = append(skipped, l.name)
		}
	}

	var notes []string
	if len(variables) > 0 {
		notes = append(notes, "variables do not count: "+strings.Join(variables, ", "))
	}
	if len(inherited) > 0 {
		notes = append(notes, "labels that equal the image's do not count: "+strings.Join(inherited, ", "))
	}
	if len(skipped) > 0 {
		notes = append(notes, "these labels have no effect: "+strings.Join(skipped, ", "))
	}
	if len(c.Offer.HiddenBy) > 0 {
		notes = append(notes, "labels of the image hide ports: "+strings.Join(c.Offer.HiddenBy, ", "))
	}
	return strings.Join(notes, "; ")
}

// splitTags splits a text at its commas, except those behind a backslash.
func splitTags(text string) (tags []string) {
	for text != "" {
		end := 0
		for end < len(text) && (text[end] != ',' || strings.HasSuffix(text[:end], `\`)) {
			end++
		}
		if tag := strings.TrimSpace(text[:end]); tag != "" {
			tags = append(tags, strings.ReplaceAll(tag, `\,`, ","))
		}
		text = strings.TrimPrefix(text[end:], ",")
	}
	return tags
}

// hasRoute reports whether gossip-lbsync reads one of the tags as a route.
func hasRoute(tags []string) bool {
	return slices.ContainsFunc(tags, func(tag string) bool {
		return strings.HasPrefix(tag, "route=") || strings.HasPrefix(tag, "urlprefix-")
	})
}

// mistake returns an error that names the label.
func (l label) mistake(err error) error {
	return fmt.Errorf("the label %s is refused: %w", definition.Printable(l.name), err)
}

// validatePart applies the agent's rules to a name, to tags, or to meta.
func validatePart(s definition.Service) error {
	s.ID = "part"
	if s.Name == "" {
		s.Name = s.ID
	}
	s.Complete()
	err := s.Validate()
	if field, ok := errors.AsType[*definition.FieldError](err); ok {
		return field.Err
	}
	return err
}
