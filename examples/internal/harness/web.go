package harness

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

// Web is a web service that returns its name.
func Web(name string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "hello from %s\n", name)
	})
}

// client opens a connection for each request, so that each is balanced and none is repeated.
var client = &http.Client{
	Timeout: 10 * time.Second,
	Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
	},
}

// Get returns the body of http://addr/. A status other than 200 is an error.
func Get(ctx context.Context, addr string) (string, error) { return GetPath(ctx, addr, "/") }

// GetPath is like Get, for another path.
func GetPath(ctx context.Context, addr, path string) (string, error) {
	r := load.Request{URL: "http://" + addr + path}.Send(ctx, client)
	if r.Err != nil && r.Status != 0 {
		return r.Body, fmt.Errorf("GET http://%s%s: %w", addr, path, r.Err)
	}
	return r.Body, r.Err
}

// Answers waits until the pages at http://addr/ have these bodies, sorted, and no others.
func Answers(ctx context.Context, addr string, want ...string) error {
	return Eventually(ctx, func() error {
		var got []string
		for range 9 {
			body, err := Get(ctx, addr)
			if err != nil {
				return err
			}
			got = append(got, body)
		}
		slices.Sort(got)
		got = slices.Compact(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("answers are %q, not yet %q", got, want)
		}
		return nil
	})
}

// StartLoad requests http://addr/ with several clients. Each pauses between two requests.
func StartLoad(addr string, clients int, pause time.Duration) *load.Load {
	ctx := context.Background()
	l := load.New(ctx)
	page := load.Request{URL: "http://" + addr + "/"}
	for range clients {
		l.Every(pause, pause, func() { l.Record("GET to "+addr, page.Send(ctx, client)) })
	}
	return l
}

// AnsweredBy waits until exactly these Web servers respond to a load. names must be sorted.
func AnsweredBy(ctx context.Context, l *load.Load, names ...string) error {
	ctx, cancel := context.WithTimeout(ctx, WaitLimit)
	defer cancel()
	var want []string
	for _, name := range names {
		want = append(want, "hello from "+name)
	}

	return Eventually(ctx, func() error {
		// Each call of Answers returns the responses since the previous call. So call it once to
		// discard the old responses, and then wait for a sample of new ones.
		const sampleSize = 40
		l.Answers()
		sampleEnd := l.Total() + sampleSize
		for l.Total() < sampleEnd {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(10 * time.Millisecond):
			}
		}

		if got := slices.Sorted(maps.Keys(l.Answers())); !slices.Equal(got, want) {
			return fmt.Errorf("answers are %q, not yet %q", got, want)
		}
		return nil
	})
}
