package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// A log may have secrets, so it is in no record: the failed host gives it on request.

// logWait limits the wait for a log.
const logWait = 20 * time.Second

// logAnswer is the log of the last deploy of a key that has failed on this member.
type logAnswer struct {
	id        string
	Pending   bool   `json:"pending,omitempty"`
	Text      string `json:"text,omitempty"`
	Encrypted bool   `json:"encrypted,omitempty"`
	File      string `json:"file,omitempty"`
	Error     string `json:"error,omitempty"`
}

// Log returns the end of the log of a deploy that has failed on a host. It may be empty.
// Tests: observe_test.go, and install/log_test.go for the content.
func (m *Manager) Log(ctx context.Context, req api.DeployLogRequest) (api.DeployLog, error) {
	ctx, cancel := context.WithTimeout(ctx, logWait)
	defer cancel()

	for {
		a, ok := m.ask(ctx, req.Host, question{Key: api.DeployKey(req.Service), ID: req.ID, Log: true})
		switch {
		case !ok:
			return api.DeployLog{}, fmt.Errorf("%.64q does not answer", req.Host)
		case a.Log.Error != "":
			return api.DeployLog{}, errors.New(a.Log.Error)
		case !a.Log.Pending:
			return api.DeployLog{Host: req.Host, Text: a.Log.Text, Encrypted: a.Log.Encrypted, File: a.Log.File}, nil
		}
		if err := life.Sleep(ctx, retryPause); err != nil {
			return api.DeployLog{}, err
		}
	}
}

// answerLog returns the log of a deploy that has failed on this host. The first question starts the
// request to the installer, and the answers are Pending until that has ended.
func (m *Manager) answerLog(r decide.Rollout) logAnswer {
	plan := r.Plan
	if !m.observed(plan) {
		return logAnswer{}
	}
	own := r.Report(m.cfg.Self)
	failedHere := own.Error != "" || own.LateSmoke.Failure != "" || r.Current().Blamed == m.cfg.Self
	if !failedHere {
		return logAnswer{}
	}

	// Each key has one cached log, and one fetch at a time. A fetch for another rollout must end first.
	m.mu.Lock()
	defer m.mu.Unlock()
	last := m.logs[plan.Key]
	if last.id == plan.ID {
		if last.Error != "" {
			delete(m.logs, plan.Key) // the next question asks the installer again
		}
		return last
	}
	if !last.Pending {
		m.logs[plan.Key] = logAnswer{id: plan.ID, Pending: true}
		m.life.Go(func() { m.fetchLog(plan) })
	}
	return logAnswer{Pending: true}
}

func (m *Manager) fetchLog(plan *decide.Plan) {
	log, err := m.cfg.Installs.Log(m.life, plan.Options.Service, plan.ID)
	a := logAnswer{id: plan.ID, Text: log.Text, Encrypted: log.Encrypted, File: log.File}
	if err != nil {
		a.Error = err.Error()
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.logs[plan.Key] = a
}
