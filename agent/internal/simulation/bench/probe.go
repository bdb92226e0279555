//go:build linux

package bench

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"
)

// answerTime is how long a client waits for an answer.
const answerTime = 2 * time.Second

// noAnswer is the text of a question that got none in answerTime.
const noAnswer = "no answer"

// probe asks some servers at a fixed interval. It does not wait for earlier answers, so a server that
// hangs gets as many questions as one that answers.
type probe struct {
	ctx  context.Context
	name string
	// stop waits for the open questions. It can be called again.
	stop func()

	mu      sync.Mutex
	answers [][]answer // of each server, in the order of the questions
}

type answer struct {
	sent, received time.Time
	text           string // empty while the question is open
}

// startProbe asks all servers once in each interval, until the probe is stopped or ctx ends. Each
// of servers is a function that sends one question, and returns the answer as text.
func startProbe(ctx context.Context, name string, interval time.Duration, servers ...func() string) *probe {
	p := &probe{ctx: ctx, name: name, answers: make([][]answer, len(servers))}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	p.stop = func() {
		cancel()
		running.Wait()
	}

	running.Go(func() {
		ticks := time.NewTicker(interval)
		defer ticks.Stop()
		for n := 0; ctx.Err() == nil; n++ {
			p.mu.Lock()
			for i, ask := range servers {
				// Record question n at once, and fill in its answer when that arrives.
				p.answers[i] = append(p.answers[i], answer{sent: time.Now()})
				running.Go(func() {
					text := ask()
					p.mu.Lock()
					defer p.mu.Unlock()
					p.answers[i][n].text = text
					p.answers[i][n].received = time.Now()
				})
			}
			p.mu.Unlock()
			<-ticks.C
		}
	})
	return p
}

// stable is the number of equal answers in a row that count as the state of a server. A single one
// could be the turn of one of several backends.
const stable = 5

// await waits until all servers keep answering with want. It returns the first such answer of the
// server that was the last to change.
func (p *probe) await(want string) (answer, error) {
	for began := time.Now(); ; time.Sleep(pollEvery) {
		last, other := p.state(want)
		if other == "" {
			return last, nil
		}
		if time.Since(began) > stepTimeout || p.ctx.Err() != nil {
			return last, fmt.Errorf("%s: %s, not %s, after %v", p.name, other, want, time.Since(began).Round(time.Second))
		}
	}
}

// state checks whether all servers have switched to the answer want. A server has switched if its
// latest answers are all want, and their number has reached the constant stable.
//
// If all have, slowest is the answer with which the slowest server switched, and other is empty.
// Otherwise, other describes what one server answers instead.
func (p *probe) state(want string) (slowest answer, other string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, answers := range p.answers {
		switched, length, before := finalStreak(answers, want)
		if length < stable {
			return slowest, fmt.Sprintf("server %d has %s", i, before)
		}
		if switched.received.After(slowest.received) {
			slowest = switched
		}
	}
	return slowest, ""
}

// finalStreak finds the unbroken series of the answer want at the end of answers. It returns the
// start and the length of that series, and describes what the server had answered before it.
func finalStreak(answers []answer, want string) (start answer, length int, before string) {
	for _, a := range slices.Backward(answers) {
		if a.text == want {
			start = a
			length++
		} else if a.text != "" { // an open question has no text, and does not break the series
			return start, length, a.text
		}
	}
	return start, length, "too few answers"
}

// count stops the probe. It returns how many questions were asked since the given time, and how many
// of them got an unexpected answer. It prints up to 10 such answers, without direct repetitions.
func (p *probe) count(since time.Time, expected ...string) (asked, other float64) {
	p.stop()
	printed := 0
	for i, answers := range p.answers {
		before := ""
		for _, a := range answers {
			if a.sent.Before(since) {
				continue
			}
			asked++
			if !slices.Contains(expected, a.text) {
				other++
				if a.text != before && printed < 10 {
					printed++
					fmt.Fprintf(os.Stderr, "bench: %s, server %d: %s after %v\n",
						p.name, i, a.text, a.sent.Sub(since).Round(time.Millisecond))
				}
			}
			before = a.text
		}
	}
	return asked, other
}

// series stops the probe, and returns how often a server has changed to an answer.
func (p *probe) series(text string) (n int) {
	p.stop()
	for _, answers := range p.answers {
		for i := 1; i < len(answers); i++ {
			if answers[i].text == text && answers[i-1].text != text {
				n++
			}
		}
	}
	return n
}
