package handler_test

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/x/format"
)

func TestQueueFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, handler.QueueFile)
	take := func() ([]handler.Unstarted, error) { return handler.TakeQueue(dir, hclog.NewNullLogger()) }
	write := func(content string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	want := []handler.Unstarted{
		{Event: &event.User{Name: "a", LTime: 7, Payload: []byte{0, 255}, Late: true}, Commands: []string{"x", "y"}},
		{Event: &event.User{Name: "b", LTime: 8}, Commands: []string{"x"}},
	}
	if err := handler.SaveQueue(dir, want); err != nil {
		t.Fatal(err)
	}
	if got, err := take(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err := take(); err != nil || got != nil {
		t.Errorf("the second time, got %+v, %v", got, err)
	}

	write(`{"format":1,"events":[{"na`)
	if got, err := take(); err != nil || got != nil || len(atomicfile.Damaged(dir)) != 1 {
		t.Errorf("a damaged file: got %+v, %v; set aside: %q", got, err, atomicfile.Damaged(dir))
	}

	write(`{"format":2}`)
	for range 2 { // the file stays
		_, err := take()
		if _, newer := errors.AsType[*format.NewerError](err); !newer {
			t.Errorf("a newer file: got %v", err)
		}
	}
}

// An agent whose start fails never calls Resume.
func TestSavedEventsSurviveAFailedStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		specs, err := handler.ParseAll([]string{"user=serial", "user,parallel=beside"})
		if err != nil {
			t.Fatal(err)
		}
		first, second := &event.User{Name: "a", LTime: 1}, &event.User{Name: "b", LTime: 2}
		want := []handler.Unstarted{
			{Event: first, Commands: []string{"beside"}},
			{Event: second, Commands: []string{"serial"}},
			{Event: second, Commands: []string{"beside"}},
		}

		var got []handler.Unstarted
		runner := handler.Start(handler.Config{
			Events: event.NewLog(0),
			Self:   func() handler.Self { return handler.Self{} },
			Shell:  func(string, []string, []byte) error { return nil },
			Saved:  want,
			Save: func(events []handler.Unstarted) error {
				got = events
				return nil
			},
		}, specs)
		synctest.Wait()
		if err := runner.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, want) || runner.Stats() != (handler.Stats{}) {
			t.Errorf("saved %+v, with %+v", got, runner.Stats())
		}
	})
}
