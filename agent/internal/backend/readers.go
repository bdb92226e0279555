package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
)

// readersWait is the time limit for all members together.
const readersWait = 5 * time.Second

// KVReaders asks the live members for their entry handlers and templates. Members that have failed
// or do not answer are listed as unknown.
func (s Session) KVReaders(ctx context.Context, _ api.KVReadersRequest) (resp api.KVReadersResponse, err error) {
	if err := s.allow(access.See, access.Settings, ""); err != nil {
		return resp, err
	}

	var names []string
	for _, m := range s.b.cfg.View.Load().Members {
		switch {
		case !m.RunsGossip():
			// Serf agents have no entries.
		case m.Status == view.StatusAlive:
			names = append(names, m.Name)
		case m.Status == view.StatusFailed:
			resp.Unknown = append(resp.Unknown, m.Name)
		}
	}

	lists := make([][]api.KVReader, len(names))
	survey := peer.Survey{Timeout: readersWait}
	unanswered := peer.AskAll(ctx, names, survey, func(ctx context.Context, i int, name string) bool {
		reply, err := s.b.cfg.Cluster.Call(ctx, name, peer.KindReaders, nil, peer.Options{Length: peer.MaxPacket})
		if err != nil {
			return false
		}
		return json.Unmarshal(reply.Body, &lists[i]) == nil
	})
	for _, i := range unanswered {
		resp.Unknown = append(resp.Unknown, names[i])
	}
	for i, list := range lists {
		for _, r := range list {
			r.Member = names[i]
			resp.Readers = append(resp.Readers, r)
		}
	}

	slices.Sort(resp.Unknown)
	slices.SortFunc(resp.Readers, func(a, b api.KVReader) int {
		return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.Command, b.Command))
	})
	return resp, nil
}

func (b *Backend) answerReaders(string, []byte, int) ([]byte, error) {
	list := b.cfg.Entries.Handlers()
	if prefixes := b.cfg.Balancers.TemplatePrefixes(); len(prefixes) > 0 {
		list = append(list, api.KVReader{Prefixes: prefixes})
	}
	return json.Marshal(list)
}
