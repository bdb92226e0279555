package fleet

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// maxOpen limits the requests to one load balancer that wait for their response.
const maxOpen = 200

// hang ends a request that gets no response. A request to a stopped server fails at once, but on a
// busy machine one can wait many seconds in the queue of a load balancer.
const hang = time.Minute

// Load sends requests to the load balancers. Every second one is a POST.
type Load struct {
	stop    context.CancelFunc
	running sync.WaitGroup

	mu     sync.Mutex
	result Result
}

// Result counts the requests of a Load.
type Result struct {
	Requests int
	Failures []error
	Releases map[string]int // successful responses, by release
}

// Err describes the failed requests, or returns nil.
func (r Result) Err() error {
	if len(r.Failures) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d requests failed, first: %w", len(r.Failures), r.Requests, r.Failures[0])
}

// StartLoad sends perSecond requests to each load balancer until Stop, or until ctx ends. Each
// request has its own connection, so that the client never repeats one.
func (f *Fleet) StartLoad(ctx context.Context, perSecond int) *Load {
	l := &Load{result: Result{Releases: map[string]int{}}}
	ctx, l.stop = context.WithCancel(ctx)
	client := &http.Client{Timeout: hang, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, b := range f.Balancers {
		l.running.Go(func() {
			open, start := make(chan struct{}, maxOpen), time.Now()
			for n := 0; ctx.Err() == nil; n++ {
				time.Sleep(time.Until(start.Add(time.Duration(n) * time.Second / time.Duration(perSecond))))
				open <- struct{}{}
				l.running.Go(func() {
					defer func() { <-open }()
					release, err := request(client, b, n%2 == 1)
					l.record(release, err)
				})
			}
		})
	}
	return l
}

func request(client *http.Client, b *Balancer, post bool) (release string, err error) {
	method, body := http.MethodGet, ""
	if post {
		method, body = http.MethodPost, "order=1"
	}
	req, err := http.NewRequestWithContext(context.Background(), method, "http://"+b.Addr+"/", strings.NewReader(body))
	if err != nil {
		return "", err
	}
	resp, err := client.Do(req)
	if err != nil {
		return "", fmt.Errorf("%s: %w", b.Name, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s to %s at %s: %s", method, b.Name, time.Now().Format("15:04:05.000"), resp.Status)
	}
	return strings.TrimSpace(string(text)), err
}

func (l *Load) record(release string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.result.Requests++; err != nil {
		l.result.Failures = append(l.result.Failures, err)
	} else {
		l.result.Releases[release]++
	}
}

// Stop waits for the open requests, and returns the result. It may be called several times.
func (l *Load) Stop() Result {
	l.stop()
	l.running.Wait()
	return l.result
}
