package handler_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/event/handler"
)

const scriptTime = 3 * time.Second

// slowScripts is a runner in virtual time, each of whose scripts takes scriptTime.
type slowScripts struct {
	*handler.Runner
	events *event.Log

	mu      sync.Mutex
	started []string // the payload, or the type of a member event
}

func withSlowScripts(t *testing.T, spec string, test func(*testing.T, *slowScripts)) {
	synctest.Test(t, func(t *testing.T) {
		specs, err := handler.ParseAll([]string{spec})
		if err != nil {
			t.Fatal(err)
		}
		s := &slowScripts{events: event.NewLog(0)}
		self := func() handler.Self { return handler.Self{} }
		s.Runner = handler.Start(handler.Config{Events: s.events, Self: self, Shell: s.run}, specs)

		test(t, s)
		if err := s.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

func (s *slowScripts) run(_ string, env []string, input []byte) error {
	name := strings.TrimSpace(string(input))
	if name == "" {
		name = strings.TrimPrefix(env[0], "SERF_EVENT=")
	}
	s.mu.Lock()
	s.started = append(s.started, name)
	s.mu.Unlock()

	time.Sleep(scriptTime)
	return nil
}

// send lets each event reach its queue.
func (s *slowScripts) send(events ...event.Event) {
	for _, e := range events {
		s.events.Append(e)
		synctest.Wait()
	}
}

func (s *slowScripts) startedAfter(d time.Duration) string {
	time.Sleep(d)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.started, " ")
}

func userEvents(payloads ...string) (events []event.Event) {
	for _, payload := range payloads {
		events = append(events, &event.User{Payload: []byte(payload)})
	}
	return events
}

func TestMemberEventsGoFirst(t *testing.T) {
	t.Parallel()
	for _, spec := range []string{"script", "*,parallel=script"} {
		withSlowScripts(t, spec, func(t *testing.T, s *slowScripts) {
			s.send(userEvents("a", "b")...)
			s.send(&event.Query{Payload: []byte("query")})
			s.send(userEvents("c")...)
			s.send(&event.Member{Kind: event.TypeMemberFailed}, &event.Member{Kind: event.TypeMemberJoin})

			if got := s.startedAfter(scriptTime); got != "a member-failed" {
				t.Errorf("%s: after the running script, got %q", spec, got)
			}
			// Member events keep their own order, and a query keeps its place among the user events.
			if got := s.startedAfter(time.Minute); got != "a member-failed member-join b query c" {
				t.Errorf("%s: in the end, got %q", spec, got)
			}
		})
	}
}

// No script is slow here, but there are too many.
func TestQueueIsBlockedOnceAnEventHasWaitedAMinute(t *testing.T) {
	t.Parallel()
	users := userEvents(slices.Repeat([]string{"a"}, 30)...)
	members := slices.Repeat([]event.Event{&event.Member{Kind: event.TypeMemberUpdate}}, 29)
	for name, tt := range map[string]struct {
		spec   string
		events []event.Event
	}{
		"user events":                       {"script", users},
		"of a parallel handler":             {"*,parallel=script", users},
		"member events":                     {"script", slices.Concat(users[:1], members)},
		"a user event behind member events": {"script", slices.Concat(members, users[:1])},
	} {
		withSlowScripts(t, tt.spec, func(t *testing.T, s *slowScripts) {
			s.send(tt.events...)
			for _, step := range []struct {
				wait    time.Duration
				blocked int
			}{{59 * time.Second, 0}, {2 * time.Second, 9}, {time.Minute, 0}} {
				time.Sleep(step.wait)
				if got := s.Stats().Blocked; got != step.blocked {
					t.Errorf("%s: after a further %v, %d events are blocked, want %d", name, step.wait, got, step.blocked)
				}
			}
		})
	}
}
