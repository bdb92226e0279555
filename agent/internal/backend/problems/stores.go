package problems

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// StoresWait is how long members may take to get a recent write, as in 'gossip kv verify'.
const StoresWait = 2 * time.Second

// Stores is a comparison of the stores of all members.
type Stores struct {
	api.KVStatusResponse
	Busy bool // the entries of the agent changed meanwhile
	// Plain has the failing keys that are known to be neither protected nor rolled out.
	Plain map[string]bool
}

// Silent returns the members that have not answered.
func (s Stores) Silent() (names []string) {
	for _, m := range s.Members {
		if m.Status == api.KVSilent {
			names = append(names, m.Name)
		}
	}
	return names
}

func (s Stores) byName() doctor.Stores {
	stores := doctor.Stores{Members: map[string]api.KVMember{}, Busy: s.Busy, Plain: s.Plain}
	if s.Store != nil {
		stores.Own = *s.Store
	}
	for _, m := range s.Members {
		stores.Members[m.Name] = m
	}
	return stores
}

// addStores adds the problems with the entries, handlers and DNS copies of members, and the members
// that do not answer. All members with the same problem share one finding.
func (l *List) addStores(s Stores, own []api.Finding) {
	stores := s.byName()
	stores.TCPFails = slices.ContainsFunc(own, func(f api.Finding) bool { return f.Code == codes.TCPFailing })

	var findings []api.Finding
	names := map[api.Finding][]string{}
	for _, m := range s.Members {
		for _, f := range stores.Examine(m.Name) {
			// Fill in the placeholder of the command in the remedy.
			f.Remedy = strings.ReplaceAll(f.Remedy, " KEY`", " "+phrase.Argument(m.FailingKey, "KEY")+"`")
			if names[f] == nil {
				findings = append(findings, f)
			}
			names[f] = append(names[f], m.Name)
		}
	}

	for _, f := range findings {
		members := names[f]
		f.Text = strings.Join(phrase.Shorten(members, 2), ", ") + ": " + f.Text
		switch f.Check {
		case "handlers":
			key := stores.Members[members[0]].FailingKey
			l.Add("the handler of "+cmp.Or(phrase.Service(key), key)+" fails", key, f)
		case "events":
			l.addAbout(members, "has a handler that blocks events", "have handlers that block events", f)
		case "dns":
			l.addAbout(members, "has a problem with another DNS server", "have problems with other DNS servers", f)
		default:
			l.addAbout(members, "has a problem with entries", "have problems with entries", f)
		}
	}

	if silent := s.Silent(); len(silent) > 0 {
		remedy := RunAdvice(suggest.Command("gossip doctor", phrase.Argument(silent[0], "NAME")))
		f := NewFinding(api.LevelWarn, codes.MembersSilent, checkMembers, remedy,
			"alive, but without an answer: %s", phrase.Some(silent))
		l.addAbout(silent, "does not answer", "do not answer", f)
	}
}
