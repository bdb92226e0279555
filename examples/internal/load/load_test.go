package load

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// Each request takes 250 ms of virtual time, and Stop must wait for the last one.
func TestRates(t *testing.T) {
	for want, add := range map[int]func(*Load, func()){
		3:  func(l *Load, send func()) { l.Every(300*time.Millisecond, 300*time.Millisecond, send) },
		11: func(l *Load, send func()) { l.AtRate(10, 200, func(int) { send() }) },
		5:  func(l *Load, send func()) { l.AtRate(10, 1, func(int) { send() }) },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := New(t.Context())
			add(l, func() {
				time.Sleep(250 * time.Millisecond)
				l.Record("", Result{})
			})
			time.Sleep(950 * time.Millisecond)
			if got := l.Stop().Requests; got != want {
				t.Errorf("got %d requests, want %d", got, want)
			}
		})
	}
}

func TestFailures(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/busy":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/truncated":
			w.Header().Set("Content-Length", "100")
		case "/crash":
			panic(http.ErrAbortHandler)
		}
		_, _ = io.Copy(w, r.Body)
	}))
	defer server.Close()
	l := New(t.Context())
	for _, path := range []string{"/", "/busy", "/truncated", "/crash"} {
		l.Record(path, Request{Method: http.MethodPost, URL: server.URL + path, Body: "v1\n"}.Send(t.Context(), server.Client()))
	}
	if s := l.Stop(); s.Requests != 4 || len(s.Failures) != 3 || s.Answers["v1"] != 1 || !errors.Is(s.Err(), StatusError(503)) {
		t.Errorf("got %+v, want one answer and three failures", s)
	}
}
