package problems

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

func TestAddOutputs(t *testing.T) {
	t.Parallel()
	// Each member has an instance of web that is critical, warning or passing, or the member has failed.
	for name, tt := range map[string]struct {
		members, service string
		answer           service.Status // "": that of the member
		takes            time.Duration
		asked, want      string
	}{
		"only failing instances": {members: "cpw", asked: "ac", want: "+-+"},
		"a failed member":        {members: "fc", asked: "b", want: "-+"},
		"another service":        {members: "cc", service: "db", want: "--"},
		"the first ten":          {members: "pccccccccccc", asked: "bcdefghijk", want: "-++++++++++-"},
		"slow members":           {members: "cccc", takes: time.Second, asked: "ab", want: "++--"},
		"the status has changed": {members: "c", answer: service.Passing, asked: "a", want: "-"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var members []api.Member
			for n, letter := range tt.members {
				status := map[rune]service.Status{'c': service.Critical, 'f': service.Critical, 'w': service.Warning, 'p': service.Passing}[letter]
				m := api.Member{Name: fmt.Sprintf("%c", 'a'+n), Status: api.StatusAlive}
				m.Registered = []service.Instance{{ID: "web", Name: "web", Status: status, Output: "-"}}
				if letter == 'f' {
					m.Status = api.StatusFailed
				}
				members = append(members, m)
			}
			published := members[0].Registered

			var asked, got strings.Builder
			AddOutputs(members, tt.service, func(m api.Member) []service.Instance {
				time.Sleep(tt.takes)
				asked.WriteString(m.Name)
				return []service.Instance{{ID: "web", Status: cmp.Or(tt.answer, m.Registered[0].Status), Output: "+"}}
			})
			for _, m := range members {
				got.WriteString(m.Registered[0].Output)
			}
			if asked.String() != tt.asked || got.String() != tt.want || published[0].Output != "-" {
				t.Errorf("%s: asked %q, got %q, and the view has %q", name, &asked, &got, published[0].Output)
			}
		})
	}
}
