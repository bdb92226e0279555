package dnsbridge

import (
	"cmp"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/dnsserver/update"
)

// This file describes the problems of the zone and of its copies, for 'gossip status' and 'gossip
// doctor'. examples/tests/programs/dns_status_test.go tests it with BIND.

// ExamineNames warns of members and services that are not published under their names.
func (b *Bridge) ExamineNames() []api.Finding {
	b.catchUp()
	problems := b.zone.Load().Problems()
	if len(problems) == 0 {
		return nil
	}
	text := problems[0].Text + andMore(len(problems))
	return []api.Finding{warning(codes.DNSNames, text, "rename it; the log of the agent lists all such names")}
}

// ExamineCopies returns the problems of the servers in dns_update_server and dns_notify, the most
// important first. It does not block.
func (b *Bridge) ExamineCopies() []api.Finding {
	var stats update.Stats
	if b.replication.updater != nil {
		stats = b.replication.updater.Stats()
	}
	return examineCopies(b.cfg.Replication, stats, b.replication.secondariesBehind())
}

func examineCopies(cfg config.Replication, s update.Stats, behind []string) []api.Finding {
	var found []api.Finding
	server := "the DNS server " + cfg.UpdateServer
	refuses := "refuses " + s.FirstRejected + andMore(s.Rejected)

	// Answers that may be wrong now.
	if s.Blocked {
		// This is no fault, because a second agent may keep the server current.
		found = append(found, warning(codes.DNSUpdateFailing, "updates of "+server+" fail: "+cmp.Or(s.Error, "it "+refuses),
			"its answers may be outdated; check that it runs, and compare its key and update policy with dns_update_key"))
	} else if s.Rejected > 0 {
		found = append(found, warning(codes.DNSUpdateRejected, server+" "+refuses,
			"look into its log; BIND needs `check-names ignore` and `max-records-per-type 0`"))
	}
	if len(behind) > 0 {
		found = append(found, warning(codes.DNSSecondaryBehind,
			"a secondary DNS server lacks changes: "+behind[0]+andMore(len(behind)),
			"look into its log, and compare its address and key with dns_transfer and dns_notify; "+
				"a Knot that signs the zone needs `serial-policy: unixtime`"))
	}
	if s.Foreign > 0 {
		found = append(found, warning(codes.DNSUpdateForeign,
			server+" has records of another owner at "+s.FirstForeign+andMore(s.Foreign),
			"to publish the name, delete these records there, and restart the agent"))
	}

	// Settings of the server that cause wrong answers later.
	if s.LongNegativeTTL > 0 {
		text := fmt.Sprintf("the zone %s has a negative TTL of %.0f s; after a short outage, resolvers can miss a service for that long",
			cfg.UpdateZone, s.LongNegativeTTL.Seconds())
		found = append(found, warning(codes.DNSNegativeTTL, text,
			"set the last number of its SOA record to 60 or less, or use a separate zone"))
	}
	if s.NoTransfer {
		found = append(found, warning(codes.DNSUpdateNoTransfer,
			server+" refuses transfers, so members that leave while the agent is stopped stay published",
			"allow dns_update_key to transfer the zone, and restart the agent"))
	}
	return found
}

func warning(code, text, remedy string) api.Finding {
	return api.Finding{Check: "dns", Level: api.LevelWarn, Code: code, Text: text, Remedy: remedy}
}

// andMore continues a text that names the first of n things.
func andMore(n int) string {
	if n <= 1 {
		return ""
	}
	return fmt.Sprintf(" (and %d more)", n-1)
}
