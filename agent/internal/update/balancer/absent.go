package balancer

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
)

// examineTime limits Examine. Members that do not answer have findings of their own.
const examineTime = time.Second

// Examine reports the load balancers of the cluster that follow no changes.
func (b *Balancers) Examine(ctx context.Context) []api.Finding {
	var members []string
	for _, key := range b.keys(prefix, api.BalancerQuestion{}) {
		if node, name := splitKey(key); name != "" {
			members = append(members, node)
		}
	}
	members = set(members)
	ctx, cancel := context.WithTimeout(ctx, examineTime)
	defer cancel()
	found := make([]api.Finding, len(members))
	peer.AskAll(ctx, members, peer.Survey{}, func(ctx context.Context, i int, member string) bool {
		if a, silent := b.ask(ctx, member, question{Presence: true}); a.Gone && !silent {
			found[i] = api.Finding{
				Check: "balancers", Level: api.LevelWarn,
				Text:   fmt.Sprintf("the load balancer on %s follows no changes: %s", member, printable(a.Waiting)),
				Remedy: absenceRemedy(member),
			}
		}
		return true
	})
	return slices.DeleteFunc(found, func(f api.Finding) bool { return f.Text == "" })
}

// presence answers question.Presence.
func (b *Balancers) presence() answer {
	b.mu.Lock()
	defer b.mu.Unlock()
	var texts []string
	for _, key := range b.remembered(api.BalancerQuestion{}) {
		if d, gone := b.absence(key); gone {
			texts = append(texts, absenceText(key, d))
		}
	}
	return answer{Waiting: printable(strings.Join(texts, "; ")), Gone: len(texts) > 0}
}

func absenceText(key string, d time.Duration) string {
	_, name := splitKey(key)
	return fmt.Sprintf("gossip-lbsync (%s) has not been connected to its agent for %v", printable(name), d.Round(time.Second))
}

func absenceRemedy(member string) string {
	return fmt.Sprintf("start its agent and gossip-lbsync, or run 'gossip service forget-balancer %s' if it is gone for good", member)
}
