package doctor

import (
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view/ready"
	"github.com/gossip/gossip/agent/x/suggest"
)

// The checks of the key-value store.
const (
	checkEntries  = "entries"
	checkHandlers = "handlers"
)

// Stores is a comparison of the key-value stores.
type Stores struct {
	Members map[string]api.KVMember // by name, this agent included; those that were not compared are absent
	Busy    bool                    // entries of this agent changed during the comparison
	Frozen  bool
	Own     api.Store
	// Plain has the keys that are known to be neither protected nor rolled out.
	Plain map[string]bool
	// TCPFails means that another finding reports a closed port, which explains a difference.
	TCPFails bool
}

// Examine returns the findings about the store of a member, and those about events and DNS that came
// with its answer. The other checks explain a member that does not answer.
func (s Stores) Examine(name string) []api.Finding {
	m := s.Members[name]
	var found []api.Finding
	add := func(check string, level api.Level, code, text, remedy string) {
		found = append(found, api.Finding{Check: check, Level: level, Code: code, Text: text, Remedy: remedy})
	}

	// How the member's store compares with that of this agent. KVOther means other entries.
	differs := fmt.Sprintf("its store (%d entries) differs from that of this agent", m.Entries)
	switch {
	case m.Conflict != "":
		add(checkEntries, api.LevelFault, codes.StoreConflict, m.Conflict,
			"on that host, run `"+suggest.Command("gossip cluster adopt")+"` or `"+
				suggest.Command("gossip cluster merge")+"`; -check shows what each would do")
	case m.OtherStore != nil:
		text := fmt.Sprintf("two stores: it has %v, but this agent has %v, so they exchange no entries",
			m.OtherStore, s.Own)
		add(checkEntries, api.LevelFault, codes.TwoStores, text, ready.StoreRemedy)
	case m.Status == api.KVOther && s.Busy:
		add(checkEntries, api.LevelWarn, codes.EntriesDiffer, differs+", while entries are changing",
			"run `"+suggest.Command("gossip kv verify -wait 1m")+"`")
	case m.Status == api.KVOther && s.TCPFails:
		add(checkEntries, api.LevelFault, codes.EntriesDiffer, differs, "open the closed TCP port first; large entries need it")
	case m.Status == api.KVOther:
		add(checkEntries, api.LevelFault, codes.EntriesDiffer, differs,
			"look into the logs of both for lines with \"kv:\", and compare their kv_limit; `"+
				suggest.Command("gossip doctor")+"` shows whether TCP passes")
	}

	// Problems that the member reports itself.
	if m.Unsaved != "" {
		add(checkEntries, api.LevelFault, codes.EntriesUnsaved, "cannot save entries: "+m.Unsaved,
			"free space in data_dir, or repair it or its disk")
	}
	for _, problem := range m.Problems {
		add(checkEntries, api.LevelWarn, codes.StoreProblem, problem,
			"look into the log of that agent for lines with \"kv:\"")
	}

	// Failing handlers. The handler for the release of a service installs that release. So if only
	// that handler fails, report a failing install.
	service := phrase.Service(m.FailingKey)
	if m.Failing == 1 && service != "" {
		add(checkHandlers, api.LevelFault, codes.InstallFailing, "the install of "+service+" fails",
			"run `"+suggest.Command("gossip deploy", phrase.Argument(service, "NAME"))+
				"` for the error; "+
				"outside a deploy, the agent repeats the install until it succeeds")
	} else if m.Failing > 0 {
		text := fmt.Sprintf("the handler of the entry %q fails", m.FailingKey)
		if m.Failing > 1 {
			text = fmt.Sprintf("the handlers of %d entries fail, such as %q", m.Failing, m.FailingKey)
		}

		// A rollback changes all members at once, so it is suggested only for a plain key, which is
		// neither protected nor rolled out.
		remedy := "repair the handler on that host"
		if m.Failing == 1 && s.Plain[m.FailingKey] {
			remedy = "`" + suggest.Command("gossip kv rollback KEY") + "` restores the earlier value"
		}
		add(checkHandlers, api.LevelFault, codes.HandlerFailing, text,
			"run `"+suggest.Command("gossip kv status KEY")+"` for their output; "+remedy)
	}

	// A long job is no fault. The text names neither script nor event, which not each reader may see.
	if m.BlockedEvents > 0 {
		add("events", api.LevelWarn, codes.EventsBlocked,
			"events have waited for their handlers for over a minute",
			"the log of that agent names the slow script; end it if it hangs, and set handler_timeout; "+
				"add parallel to the filter of a long job")
	}

	// Commands print the level unescaped, so it is not copied from another member.
	for _, f := range m.DNS {
		add("dns", api.LevelWarn, f.Code, f.Text, f.Remedy)
	}
	return found
}

// examineOwn is Examine for this agent. It also reports a frozen store.
func (s Stores) examineOwn(name string) []api.Finding {
	found := s.Examine(name)
	if s.Frozen {
		found = append(found, api.Finding{
			Check:  checkEntries,
			Level:  api.LevelWarn,
			Code:   codes.StoreFrozen,
			Text:   "the store is frozen",
			Remedy: "run `" + suggest.Command("gossip kv thaw") + "` to allow writes",
		})
	}
	return found
}

// aboutStore reports whether a finding is about the store or its handlers. The verdict quotes such
// a finding even if it is only a warning.
func aboutStore(f api.Finding) bool { return f.Check == checkEntries || f.Check == checkHandlers }
