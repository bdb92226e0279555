package service_test

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/service"
)

func TestOfTagFilter(t *testing.T) {
	t.Parallel()
	for filter, want := range map[string]string{
		"rack=r1": "", "svc:db=.+ role=web port=80": "db web", "role=^web$": "web", "role=web-.*": "web-*",
		"role=web|db": "*", "role=": "*", "port=80": "*",
		"role= port=80": "*", "svc:web=80 role=web": "web", "rack=r1 role=web": "web", "role=web(": "web(",
		"svc:e=1 svc:d=1 svc:c=1 svc:b=1 svc:a=1": "a b c d e",
	} {
		tags := map[string]string{}
		for pair := range strings.FieldsSeq(filter) {
			key, expr, _ := strings.Cut(pair, "=")
			tags[key] = expr
		}
		if got := strings.Join(service.OfTagFilter(tags), " "); got != want {
			t.Errorf("%s: got %q, want %q", filter, got, want)
		}
	}
}
