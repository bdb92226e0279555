package main

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// serveSecurely sets a handler up as https://shop.test.
func (s frontSite) serveSecurely(handler http.HandlerFunc) {
	server := httptest.NewServer(handler)
	s.Cleanup(server.Close)
	s.offer("web", server.Listener.Addr().String())
	cert, key := s.certificate("shop.test")
	s.must("web -host shop.test -cert " + lbtest.Write(s.T, s.run, "shop.pem", cert+key))
}

// events answers /events with one server-sent event, and keeps the stream open. The query has further
// headers of the response.
func events(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/events" {
		return
	}
	maps.Copy(w.Header(), r.URL.Query())
	w.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprint(w, "data: first\n\n")
	_ = http.NewResponseController(w).Flush()
	select {
	case <-r.Context().Done():
	case <-time.After(eventLimit):
	}
}

const (
	eventLimit = 20 * time.Second
	// unchunked is a query for events. Chunks can pass a buffer of nginx.
	unchunked = "?Transfer-Encoding=identity"
)

// getsEvent checks that the event of events arrives before the end of its stream.
func (s frontSite) getsEvent(url string) {
	s.Helper()
	start := time.Now()
	resp, err := s.send(clientIP, url, "Accept", "text/event-stream")
	if err != nil {
		s.Fatal(err)
	}
	defer resp.Body.Close()
	line, err := bufio.NewReader(resp.Body).ReadString('\n')
	if took := time.Since(start); line != "data: first\n" || took >= eventLimit {
		s.Errorf("%s: got %q, %v after %v", url, line, err, took)
	}
}

func TestInitPassesServerSentEvents(t *testing.T) {
	forBothBalancers(t, func(s frontSite) {
		s.serveSecurely(events)
		s.gets(" 200 ", clientIP, "https://shop.test/")
		s.getsEvent("https://shop.test/events")
		s.getsEvent("https://shop.test/events" + unchunked + "&X-Accel-Buffering=no")
	})
}

// The response is larger than the buffers of the sockets, and its client reads nothing.
func TestSlowClientOfNginxOccupiesNoWorker(t *testing.T) {
	s := untidyNginx(t, "")
	if err := os.Chmod(filepath.Dir(s.run), 0o711); err != nil { // for the temporary files of nginx's user
		t.Fatal(err)
	}
	var written atomic.Bool
	s.serveSecurely(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/download" {
			_, err := w.Write(make([]byte, 64<<20))
			written.Store(err == nil)
		}
	})
	s.gets(" 200 ", clientIP, "https://shop.test/")
	resp, err := s.send(clientIP, "https://shop.test/download")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lbtest.Eventually(t, func() error {
		if !written.Load() {
			return errors.New("the service has not written its response")
		}
		return nil
	})
}

func TestInitPassesLargeHeaders(t *testing.T) {
	forBothBalancers(t, func(s frontSite) {
		s.serveSecurely(func(w http.ResponseWriter, r *http.Request) {
			w.Header()["Set-Cookie"] = []string{r.Header.Get("Cookie"), r.Header.Get("Cookie")}
		})
		s.gets(" 200 ", clientIP, "https://shop.test/", "Cookie", "a="+strings.Repeat("b", 6000))
	})
}

func TestInitLongNames(t *testing.T) {
	forBothBalancers(t, func(s frontSite) {
		first, second := strings.Repeat("a", 51)+".test", strings.Repeat("example.", 20)+"test"
		s.must("web -host " + first)
		s.must("api -host " + second)
		s.gets("200 web", clientIP, "http://"+first+"/")
		s.must("web -remove")
		s.gets("200 api", clientIP, "http://"+second+"/")
	})
}

func TestInitCausesNoWarningOfNginx(t *testing.T) {
	s := untidyNginx(t, "proxy_busy_buffers_size 8k;") // too small for the buffers of init
	s.serveSecurely(mirror("web"))
	s.gets("HTTP/2.0 200 web", clientIP, "https://shop.test/")
	out, err := exec.Command("nginx", "-t", "-c", filepath.Join(s.etc, "nginx.conf")).CombinedOutput()
	if err != nil || strings.Contains(string(out), "[warn]") {
		t.Errorf("%v: %s", err, out)
	}
}
