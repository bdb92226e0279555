package definition

import (
	"slices"
	"strings"
)

// labelRulesNote begins the notes of the check "container". gossip 0.11.0 writes no notes.
const labelRulesNote = "label rules 2"

// KeptRules are the rules of gossip 0.11.0 for labels that still apply to the instance of a container,
// so that an upgrade takes no traffic away. They are stored in the notes of its check "container", and
// after its deregistration in those of a former instance.
type KeptRules struct {
	// Suffix means that the name ends with the port, although no other port takes that name.
	Suffix bool
	// Route means that it has a route from a label for all ports, beside other instances of the container.
	Route bool
	// Range means that a label for a range of ports is meta, and not refused.
	Range bool
	// Image means that no label of the image counts until the container starts again.
	Image bool
}

// Notes returns the stored form, such as "label rules 2, except: suffix route".
func (k KeptRules) Notes() string {
	var words []string
	for word, kept := range map[string]bool{"suffix": k.Suffix, "route": k.Route, "range": k.Range, "image": k.Image} {
		if kept {
			words = append(words, word)
		}
	}
	if len(words) == 0 {
		return labelRulesNote
	}
	slices.Sort(words)
	return labelRulesNote + ", except: " + strings.Join(words, " ")
}

// ParseKeptRules reads the result of Notes. found is false for the notes of other checks, and for an
// instance that 0.11.0 has registered.
func ParseKeptRules(notes string) (k KeptRules, found bool) {
	rest, found := strings.CutPrefix(notes, labelRulesNote)
	if !found {
		return k, false
	}
	has := func(word string) bool { return slices.Contains(strings.Fields(rest), word) }
	return KeptRules{Suffix: has("suffix"), Route: has("route"), Range: has("range"), Image: has("image")}, true
}

// Remedy says how the labels of an instance do without the kept rules, or returns "" if they need no
// change.
func (k KeptRules) Remedy(id, service string) string {
	_, port, _ := SplitContainerID(id)
	var steps []string
	if k.Suffix {
		steps = append(steps, "add the label SERVICE_"+port+"_NAME="+service)
	}
	if k.Route {
		steps = append(steps, "move the route from SERVICE_TAGS to the port that it is meant for, as in SERVICE_"+port+"_TAGS")
	}
	if k.Range {
		steps = append(steps, "replace each label for a range of ports with labels for single ports")
	}
	return strings.Join(steps, ", and ")
}
