package dnscmd

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/dnsclient"
)

func TestResolveNames(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"web.service":        "web.service.gossip.",
		"web.service.gossip": "web.service.gossip.",
		"WEB.Service.GOSSIP": "WEB.Service.GOSSIP.",
		"web.service.":       "web.service.",
		"gossip":             "gossip.",
		"notgossip":          "notgossip.gossip.",
	} {
		if got := qualify(in, "gossip."); got != want {
			t.Errorf("%s: got %s, want %s", in, got, want)
		}
	}
	for want, a := range map[string]dnsclient.Answer{
		"n. does not exist (NXDOMAIN); names are NODE.node or SERVICE.service, see 'gossip members'": {Rcode: "NXDOMAIN"},
		"n. exists but has no A record": {Rcode: "NOERROR"},
		"n. is not in a zone of the DNS server at s:1 (REFUSED): Not Authoritative; name its zone with -dns-zone": {Rcode: "REFUSED", Reason: "Not Authoritative"},
		"the DNS server at s:1 cannot answer for n. (SERVFAIL): Not Ready":                                        {Rcode: "SERVFAIL", Reason: "Not Ready"},
	} {
		if err := emptyAnswerError("n.", "A", "s:1", a); err == nil || err.Error() != want {
			t.Errorf(" got %v\nwant %s", err, want)
		}
	}
}

func TestHintForTheValueOfATag(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"qa.web.service.gossip.":     true,
		"web.service.gossip.":        false,
		"qa.env.web.service.gossip.": false,
		"_web._tcp.service.gossip.":  false,
	} {
		if got := missingNameHint(name); strings.Contains(got, "use qa.env.web.service") != want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
