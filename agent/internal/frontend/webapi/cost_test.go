package webapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// client records a stream. While blocked is full, it does not read.
type client struct {
	http.ResponseWriter
	blocked chan struct{} // capacity one

	mu   sync.Mutex
	text strings.Builder
}

func (c *client) Write(p []byte) (int, error) {
	c.blocked <- struct{}{}
	<-c.blocked
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.text.Write(p)
}

func (*client) Flush() {}

// take returns what has arrived since the last call.
func (c *client) take() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.text.Reset()
	return c.text.String()
}

// openStream returns when the stream has sent its view. Call it within synctest.Test.
func openStream(ctx context.Context, s *Server, query string) *client {
	c := &client{ResponseWriter: httptest.NewRecorder(), blocked: make(chan struct{}, 1)}
	go s.ServeHTTP(c, httptest.NewRequestWithContext(ctx, http.MethodGet, Prefix+"events"+query, http.NoBody))
	synctest.Wait()
	return c
}

// instancesOf returns ten instances of a member. Each service has ten members.
func instancesOf(member int, first service.Status) map[string][]service.Instance {
	list := make([]service.Instance, 10)
	for i := range list {
		name := fmt.Sprintf("s%d-%d", member/10, i)
		list[i] = service.Instance{ID: name, Name: name, Port: 80, Weight: 100, Status: service.Passing}
	}
	list[0].Status = first
	return map[string][]service.Instance{fmt.Sprintf("n%03d", member): list}
}

// bytesPerChange returns the memory that is allocated for the result of one check.
func bytesPerChange(t *testing.T, instances, tabs int) (allocated uint64) {
	synctest.Test(t, func(t *testing.T) {
		b := fixture()
		var members []*view.Member
		for i := range instances / 10 {
			members = append(members, testMember(fmt.Sprintf("n%03d", i), view.StatusAlive))
			b.members.Register(instancesOf(i, service.Passing))
		}
		b.members.Publish(members)

		s := New(b.open)
		clients := make([]*client, tabs)
		for i := range clients {
			clients[i] = openStream(t.Context(), s, "?partial")
			clients[i].take()
		}

		const changes = 10
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range changes {
			b.members.Register(instancesOf(i, service.Critical))
			time.Sleep(time.Second)
		}
		runtime.ReadMemStats(&after)
		allocated = (after.TotalAlloc - before.TotalAlloc) / changes

		for _, c := range clients {
			if got := strings.Count(c.take(), `"state":"critical"`); got != changes {
				t.Errorf("a tab got %d critical instances, want %d", got, changes)
			}
		}
	})
	return allocated
}

// This test is not parallel, because it counts the allocations of the process.
func TestChangeCostsWhatItChanges(t *testing.T) {
	small := bytesPerChange(t, 500, 1)
	if large := bytesPerChange(t, 5000, 5); large > 3*small {
		t.Errorf("a change allocates %d bytes with 5,000 instances and five tabs, and %d with 500 and one", large, small)
	}
}
