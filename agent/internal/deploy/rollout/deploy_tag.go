package rollout

import (
	"context"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// This file asks the hosts whether the tag of their release has moved to another build. Their
// installers ask a registry, which takes longer than the answer of an agent may. So the first question
// starts the comparison, and later ones fetch its result.

// tagWait limits the wait for the comparisons of all hosts.
const tagWait = 20 * time.Second

type tagQuestion struct {
	Name  string `json:"name"`
	Start bool   `json:"start,omitempty"`
}

// tagAnswer is the state of the last comparison. It is zero if the host cannot compare.
type tagAnswer struct {
	Pending bool `json:"pending,omitempty"`
	Moved   bool `json:"moved,omitempty"`
}

// TagMoved returns the value of TagMoved for the status of a service.
func (m *Manager) TagMoved(ctx context.Context, s api.DeployStatus) (moved []string, err error) {
	var pending []string
	for _, h := range s.Hosts {
		if h.Installer && !h.State.LeftOut() && s.Release != "" {
			pending = append(pending, h.Name)
		}
	}

	q := question{Key: api.DeployKey(s.Service), Service: s.Service, Tag: tagQuestion{Name: s.Release, Start: true}}
	deadline := time.Now().Add(tagWait)
	for len(pending) > 0 && time.Now().Before(deadline) {
		answers := m.askAll(ctx, pending, q, nil)
		q.Tag.Start = false
		pending = nil
		for name, a := range answers {
			if a.Tag.Pending {
				pending = append(pending, name)
			} else if a.Tag.Moved {
				moved = append(moved, name)
			}
		}
		if len(pending) > 0 {
			if err := life.Sleep(ctx, retryPause); err != nil {
				return nil, err
			}
		}
	}
	slices.Sort(moved)
	return moved, ctx.Err()
}

// answerTag starts a comparison if the question asks for that, unless one is running.
func (m *Manager) answerTag(service string, q tagQuestion) tagAnswer {
	if _, followed, _ := m.cfg.Installs.Report(service); !followed {
		return tagAnswer{}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	if q.Start && !m.tags[service].Pending {
		m.tags[service] = tagAnswer{Pending: true}
		m.life.Go(func() { m.compareTag(service, q.Name) })
	}
	return m.tags[service]
}

func (m *Manager) compareTag(service, tag string) {
	// The error is dropped, because the status of the host shows an installer that does not answer.
	moved, _ := m.cfg.Installs.TagMoved(m.life, service, tag)

	m.mu.Lock()
	defer m.mu.Unlock()
	m.tags[service] = tagAnswer{Moved: moved}
}
