package lbbench

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

// clients is the number of concurrent clients.
const clients = 20

// startLoad starts clients that send the given number of requests a second. Half of the clients
// reuse their connection, unless kept is false. Each request is sent once: neither Go nor a load
// balancer repeats a POST that was already sent.
func startLoad(addr string, perSecond int, kept bool) (end func() seen) {
	ctx, cancel := context.WithCancel(context.Background())
	l := load.New(ctx)
	req := load.Request{Method: http.MethodPost, URL: "http://" + addr + "/", Body: "x", Header: http.Header{"Content-Type": {"text/plain"}}}
	pause := time.Second * clients / time.Duration(perSecond)
	for i := range clients {
		client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: !kept || i%2 == 0}}
		context.AfterFunc(ctx, client.CloseIdleConnections)
		l.Every(pause*time.Duration(i)/clients, pause, func() { l.Record(req.Method, req.Send(context.Background(), client)) })
	}
	return func() seen {
		defer cancel()
		return summarize(l.Stop())
	}
}

// seen has the total results of the clients.
type seen struct {
	requests, failed int
	causes           map[string]int
	p99, worst       time.Duration
}

func summarize(all load.Summary) seen {
	s := seen{requests: all.Requests, failed: len(all.Failures), causes: map[string]int{}}
	for _, err := range all.Failures {
		cause := err.Error()
		s.causes[cause[strings.LastIndex(cause, ": ")+1:]]++
	}
	if took := all.Durations; len(took) > 0 {
		slices.Sort(took)
		s.p99, s.worst = took[len(took)*99/100], took[len(took)-1]
	}
	return s
}
