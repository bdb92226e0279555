// Package keycheck finds the members that a change of the gossip keys would exclude from their
// cluster. The agent collects the reports.
package keycheck

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
)

// Report contains the keys of a member that has not left the cluster. Keys are in base64.
type Report struct {
	Member string
	// Absent is the reason why the member did not report its keys, or "".
	Absent string
	// Keys is its keyring. It is empty if the member does not encrypt. Truncated means that there
	// are more.
	Keys      []string
	Truncated bool
	Primary   string // the key that it encrypts with
	// InMemory means that the member has only StartKey after a restart. InFile means that it has
	// all its keys. If both are false, it is not known: Serf agents do not report it.
	InMemory, InFile bool
	StartKey         string
}

// Risks returns the members that have a problem with a key command, in the order of the reports.
//
// For api.CommandInstallKey these are the members without the key. For the others they are the
// members that lose contact with the cluster, at once or after their next restart. If no member
// would carry out the command there is no risk: the answers of the members say what is wrong.
func Risks(command, key string, reports []Report) []api.KeyRisk {
	changes := func(r Report) bool { return r.wouldChange(key) }
	if command != api.CommandInstallKey && !slices.ContainsFunc(reports, changes) {
		return nil
	}

	inUse := []string{key} // after the change
	if command == api.CommandRemoveKey {
		inUse = primaries(reports, key)
	}

	var risks []api.KeyRisk
	for _, r := range reports {
		if reason, text := r.problem(command, key, inUse); reason != "" {
			risks = append(risks, api.KeyRisk{Member: r.Member, Reason: reason, Text: text})
		}
	}
	return risks
}

// wouldChange reports whether a command to use or remove the key would change anything on the member: it
// has the key, but not as its primary one.
func (r *Report) wouldChange(key string) bool {
	return r.Absent == "" && r.Primary != key && slices.Contains(r.Keys, key)
}

// primaries returns the keys that members encrypt with, except the key that is to be removed.
func primaries(reports []Report, removed string) []string {
	var keys []string
	for _, r := range reports {
		if r.Primary != "" && r.Primary != removed && !slices.Contains(keys, r.Primary) {
			keys = append(keys, r.Primary)
		}
	}
	return keys
}

// problem returns why a key command is a risk for the member, or empty strings if it is none. inUse
// has the keys that each member needs after the command.
func (r *Report) problem(command, key string, inUse []string) (reason, text string) {
	lacksKey := slices.ContainsFunc(inUse, func(needed string) bool { return !slices.Contains(r.Keys, needed) })
	needsMoreThanStartKey := slices.ContainsFunc(inUse, func(needed string) bool { return needed != r.StartKey })

	switch {
	case r.Absent != "":
		return api.KeyMemberAbsent, r.Absent
	case len(r.Keys) == 0:
		return "", "" // its own answer says that it does not encrypt
	case command == api.CommandRemoveKey && r.Primary == key:
		return api.KeyInUse, "encrypts with the key"

	// The member lacks a needed key at present.
	case lacksKey && r.Truncated:
		return api.KeyMissing, "has so many keys that it does not report all of them"
	case lacksKey && command == api.CommandRemoveKey:
		return api.KeyMissing, "does not have the key that other members encrypt with"
	case lacksKey:
		return api.KeyMissing, "does not have the key"

	// The member has the keys, but may lose them in a restart.
	case command == api.CommandInstallKey:
		return "", "" // an install does not change which key members encrypt with
	case r.InMemory && needsMoreThanStartKey:
		return api.KeyNotSaved, "has no keyring file, so a restart brings back its old key"
	case !r.InMemory && !r.InFile:
		return api.KeyStorageUnknown, "does not report whether it has a keyring file"
	default:
		return "", ""
	}
}
