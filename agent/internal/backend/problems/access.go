package problems

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// addOpenMembers warns of other members that accept changes without a token. addOwn does that for the
// agent self, with another code, so that "-fail-on open-access" fails only on the open host.
func (l *List) addOpenMembers(members []api.KVMember, self string) {
	byAccess := map[string][]string{}
	for _, m := range members {
		if m.Name != self {
			byAccess[m.Access] = append(byAccess[m.Access], m.Name)
		}
	}

	if open := byAccess[api.AccessOpen]; len(open) > 0 {
		remedy := "there, set cluster_tokens = true and default_level = \"read\"; " +
			"programs that make changes then need a token, or admin_group (Linux)"
		f := NewFinding(api.LevelWarn, codes.MembersOpen, checkAccess, remedy,
			"every user of %s can make changes without a token", phrase.Some(open))
		l.addAbout(open, "accepts changes without a token", "accept changes without a token", f)
	}

	if unknown := byAccess[api.AccessUnknown]; len(unknown) > 0 {
		remedy := "run `gossip doctor` there, and upgrade the agent, so that it reports its access rules"
		f := NewFinding(api.LevelWarn, codes.AccessUnknown, checkAccess, remedy,
			"%s may accept changes without a token: not set up by `gossip join`", phrase.Some(unknown))
		l.addAbout(unknown, "may accept changes without a token", "may accept changes without a token", f)
	}
}
