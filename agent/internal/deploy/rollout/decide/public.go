package decide

import (
	"maps"
	"regexp"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

// This file keeps apart what not each client may see: the commands and the output of handlers, the
// pages of checks, and the keys of other rollouts.

// HandlerFailed is the public form of the error of a handler.
const HandlerFailed = "a handler has not succeeded; to see why, use sudo, or a token with the level write"

var installer = regexp.MustCompile(`handler "(?:[^"\\]|\\.)* service install [^"]*" (failed: )?`)

// WithoutInstaller removes the command of the handler that 'gossip service init' writes. The user has
// never seen it.
func WithoutInstaller(text string) string {
	return installer.ReplaceAllStringFunc(text, func(found string) string {
		if strings.HasSuffix(found, "failed: ") {
			return ""
		}
		return "the install "
	})
}

// text is a sentence with all details, and its form for clients that may not see handlers.
type text struct{ all, public string }

// plain returns a text that all clients may see.
func plain(s string) text { return text{s, s} }

// fields returns the two fields for a record. public is empty if both forms are equal.
func (t text) fields() (all, public string) {
	if t.public == t.all {
		return t.all, ""
	}
	return t.all, t.public
}

func (t text) then(next text) text { return text{t.all + next.all, t.public + next.public} }

func (r Report) failure() text       { return stored(r.Error, r.PublicError) }
func (r Report) returnFailure() text { return stored(r.ReturnError, r.PublicReturnError) }
func (p *Progress) cause() text      { return stored(p.Cause, p.PublicCause) }

// conclude sets the state of the rollout, and its cause.
func (p *Progress) conclude(state api.RolloutState, cause text) {
	p.State = state
	p.Cause, p.PublicCause = cause.fields()
}

// pause sets why the rollout is paused.
func (p *Progress) pause(code string, reason text, holds ...string) {
	p.Halt, p.PublicHalt = reason.fields()
	p.HaltCode = code
	p.Holds = holds
}

func (p *Progress) unpause() { p.pause("", text{}) }

// WithoutHandlers returns a copy of r for clients that may not see handlers. Each error or cause
// is replaced by its public form, which was stored for such clients.
func (r Rollout) WithoutHandlers() Rollout {
	r.Progress = maps.Clone(r.Progress)
	for driver, p := range r.Progress {
		p.Cause = p.cause().public
		p.Halt = stored(p.Halt, p.PublicHalt).public
		p.Results = maps.Clone(p.Results)
		for name, result := range p.Results {
			result.Error = stored(result.Error, result.PublicError).public
			p.Results[name] = result
		}
		r.Progress[driver] = p
	}

	r.Reports = maps.Clone(r.Reports)
	for name, report := range r.Reports {
		report.Error = report.failure().public
		report.ReturnError = report.returnFailure().public
		r.Reports[name] = report
	}
	return r
}
