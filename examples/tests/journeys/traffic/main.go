// Command traffic is the web server and the clients of the tests on the hosts of .ci/hosts. It is not
// part of a release.
//
//	traffic serve DIR     answer on port 8080 with DIR/index.html, and /health with DIR/health
//	traffic load URL...   send requests until standard input ends, and print each result as JSON
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	interval = 40 * time.Millisecond // between two requests to one URL
	timeout  = 5 * time.Second       // of a request
	longest  = 30 * time.Minute      // of a load
)

func main() {
	switch {
	case len(os.Args) == 3 && os.Args[1] == "serve":
		log.Fatal(http.ListenAndServe(os.Getenv("ADDRESS")+":8080", files(os.Args[2])))
	case len(os.Args) > 2 && os.Args[1] == "load":
		load(os.Args[2:])
	default:
		log.Fatal("usage: traffic serve DIR | traffic load URL...")
	}
}

// files answers each method. /crash closes the connection, as a worker that dies does. With the
// variable FLAKY, so does each seventh POST.
func files(dir string) http.HandlerFunc {
	host, _ := os.Hostname()
	var posts atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && os.Getenv("FLAKY") != "" && posts.Add(1)%7 == 0 {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("X-Host", host)
		name := "index.html"
		switch r.URL.Path {
		case "/crash":
			panic(http.ErrAbortHandler)
		case "/health":
			name = "health"
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			http.NotFound(w, r)
			return
		}
		_, _ = w.Write(text)
	}
}

type result struct {
	URL, Method   string
	Start, End    time.Time
	Server, Error string
	Body          string
	// Closed is set if a kept connection was closed without an answer.
	Closed bool
}

// load keeps its connections, and sends each fifth request as POST, which no client or proxy may
// repeat. A URL that ends in "?post" or "?get" gets only that method. A slow answer delays no other
// request. Results are printed in the order of their start.
func load(urls []string) {
	ctx, cancel := context.WithTimeout(context.Background(), longest)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	pending := make(chan chan result, 1<<12)
	go func() {
		defer close(pending)
		client := &http.Client{Timeout: timeout, Transport: &http.Transport{MaxIdleConnsPerHost: 4}}
		for n, tick := 0, time.Tick(interval); ctx.Err() == nil; n++ {
			<-tick
			for _, url := range urls {
				method := http.MethodGet
				if n%5 == 0 && !strings.HasSuffix(url, "?get") || strings.HasSuffix(url, "?post") {
					method = http.MethodPost
				}
				r, done := result{URL: url, Method: method, Start: time.Now()}, make(chan result, 1)
				pending <- done
				go func() {
					if err := r.send(client); err != nil {
						r.Error = err.Error()
					}
					r.End = time.Now()
					done <- r
				}()
			}
		}
	}()
	out := json.NewEncoder(os.Stdout)
	for done := range pending {
		if out.Encode(<-done) != nil {
			return
		}
	}
}

func (r *result) send(client *http.Client) error {
	var body io.Reader
	if r.Method == http.MethodPost {
		body = strings.NewReader("order=1")
	}
	var kept atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { kept.Store(info.Reused) }}
	request, err := http.NewRequestWithContext(httptrace.WithClientTrace(context.Background(), trace), r.Method, r.URL, body)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		r.Closed = kept.Load() && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) ||
			strings.Contains(err.Error(), "server closed idle connection"))
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	r.Server, r.Body = response.Header.Get("X-Host"), strings.TrimSpace(string(text))
	return nil
}
