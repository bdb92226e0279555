// Command traffic is the web server and the clients of the tests on the hosts of .ci/hosts. It is not
// part of a release.
//
//	traffic serve DIR              answer on port 8080 with DIR/index.html, and /health with DIR/health
//	traffic load INTERVAL URL...   send requests until standard input ends, and print each result as JSON
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
)

const (
	timeout = 5 * time.Second        // of a request
	longest = 30 * time.Minute       // of a load
	slow    = 400 * time.Millisecond // of an answer to "?slow"
)

func main() {
	switch {
	case len(os.Args) == 3 && os.Args[1] == "serve":
		log.Fatal(http.ListenAndServe(os.Getenv("ADDRESS")+":"+cmp.Or(os.Getenv("PORT"), "8080"), files(os.Args[2])))
	case len(os.Args) > 3 && os.Args[1] == "load":
		interval, err := time.ParseDuration(os.Args[2])
		if err != nil {
			log.Fatal(err)
		}
		printLoad(interval, os.Args[3:])
	default:
		log.Fatal("usage: traffic serve DIR | traffic load INTERVAL URL...")
	}
}

// files answers each method. /crash closes the connection, as a worker that dies does. With the
// variable FLAKY, so does each seventh POST. With VERSION=hangs, only /health answers. With
// HTTPS_ONLY, it redirects as Django does behind a proxy.
func files(dir string) http.HandlerFunc {
	host, _ := os.Hostname()
	var posts atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && os.Getenv("FLAKY") != "" && posts.Add(1)%7 == 0 {
			panic(http.ErrAbortHandler)
		}
		if os.Getenv("VERSION") == "hangs" && r.URL.Path != "/health" {
			log.Print("waiting for a lock")
			<-r.Context().Done()
			panic(http.ErrAbortHandler)
		}
		if os.Getenv("HTTPS_ONLY") != "" && r.Header.Get("X-Forwarded-Proto") != "https" {
			http.Redirect(w, r, "https://"+r.Host+r.RequestURI, http.StatusMovedPermanently)
			return
		}
		w.Header().Set("X-Host", host)
		name := "index.html"
		switch r.URL.Path {
		case "/crash":
			panic(http.ErrAbortHandler)
		case "/headers":
			fmt.Fprintln(w, r.Host, r.Header["X-Forwarded-For"], r.Header["X-Forwarded-Proto"], r.Header["X-Real-Ip"])
			return
		case "/health":
			name = "health"
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			http.NotFound(w, r)
			return
		}
		switch r.URL.RawQuery {
		case "websocket", "reply":
			serveWebSocket(w, r, text)
			return
		case "poll":
			time.Sleep(hold)
		case "slow":
			time.Sleep(slow)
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
	// Key is set for a cache. Stale is set if its value was older than a confirmed write.
	Key   string
	Stale bool
}

// printLoad keeps its connections, and sends each fifth request as POST, which no client or proxy may
// repeat. A URL that ends in "?post" or "?get" gets only that method. If it ends in "?form", each POST
// is an order for the shop. "?poll" makes long polls, and "?websocket" WebSockets. A slow answer delays
// no other request. Results are printed in the order of their start.
//
// "?slow" makes slow POSTs. With "?close", each request needs a new connection, and so a lookup.
// "memcache://ADDRESS" is a cache. "?page" also loads the scripts of the page.
func printLoad(interval time.Duration, urls []string) {
	ctx, cancel := context.WithTimeout(context.Background(), longest)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	pending := make(chan chan result, 1<<12)
	client := &http.Client{Timeout: timeout, Transport: &http.Transport{MaxIdleConnsPerHost: 4}}
	if strings.HasSuffix(urls[0], "?poll") || strings.HasSuffix(urls[0], "?websocket") {
		client.Timeout += hold
	}
	clients := load.New(ctx)
	n := 0
	var values cache
	round := func() {
		for _, target := range urls {
			start := time.Now()
			req := request(target, n)
			done := make(chan result, 1)
			pending <- done
			if strings.HasSuffix(target, "?close") {
				req.Header = http.Header{"Connection": {"close"}}
			}
			if strings.HasPrefix(target, cacheScheme) {
				go func() { done <- values.overwrite(target, start) }()
				continue
			}
			if strings.HasSuffix(target, "?page") {
				go func() { done <- loadPage(client, target, start) }()
				continue
			}
			go func() { done <- send(client, req, start) }()
		}
		n++
	}
	clients.Every(interval, interval, round)
	context.AfterFunc(ctx, func() {
		clients.Stop()
		round() // shows the state at the end, also of a very short load
		close(pending)
	})
	out := json.NewEncoder(os.Stdout)
	for done := range pending {
		if out.Encode(<-done) != nil {
			return
		}
	}
}

// request returns the nth request to a URL.
func request(target string, n int) load.Request {
	if strings.HasSuffix(target, "?websocket") {
		return load.Request{Method: http.MethodGet, URL: target, Header: upgrade}
	}
	if strings.HasSuffix(target, "?get") || n%5 != 0 && !strings.HasSuffix(target, "?post") && !strings.HasSuffix(target, "?slow") {
		return load.Request{Method: http.MethodGet, URL: target}
	}
	req := load.Request{Method: http.MethodPost, URL: target, Body: "order=1"}
	if u, err := url.Parse(target); err == nil && u.RawQuery == "form" {
		// Django accepts any token of this length if the cookie and the header agree.
		token := strings.Repeat("a", 32)
		req.Body = "item=book"
		req.Header = http.Header{
			"Content-Type": {"application/x-www-form-urlencoded"},
			"Cookie":       {"csrftoken=" + token},
			"X-CSRFToken":  {token},
			"Origin":       {u.Scheme + "://" + u.Host},
			"Referer":      {target},
		}
	}
	return req
}

func send(client *http.Client, req load.Request, start time.Time) result {
	var kept atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { kept.Store(info.Reused) }}
	got := req.Send(httptrace.WithClientTrace(context.Background(), trace), client)
	r := result{URL: req.URL, Method: req.Method, Start: start, End: got.End}
	if got.Status == http.StatusSwitchingProtocols && len(got.Body) > frameHeader {
		got.Body = got.Body[frameHeader:]
		got.Err = nil
	}
	if got.Err == nil {
		r.Server = got.Header.Get("X-Host")
		r.Body = got.Body
		return r
	}
	r.Error = got.Err.Error()
	r.Closed = got.Status == 0 && kept.Load() && (errors.Is(got.Err, io.EOF) ||
		errors.Is(got.Err, syscall.ECONNRESET) || strings.Contains(r.Error, "server closed idle connection"))
	return r
}
