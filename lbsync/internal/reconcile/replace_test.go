package reconcile_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// replace calls step for each change of a release: three old members are replaced by three new ones, one by one or all at once. New
// members join before old ones leave.
func replace(atOnce bool, step func(serving, left []int)) {
	if atOnce {
		step([]int{0, 1, 2, 3, 4, 5}, nil)
		step([]int{3, 4, 5}, []int{0, 1, 2})
		return
	}
	for i := range 3 {
		step([]int{i, i + 1, i + 2, i + 3}, nil)
		step([]int{i + 1, i + 2, i + 3}, []int{i})
	}
}

// clients calls request from several goroutines until stop is called, which returns their errors.
func clients(request func(client int) error) (stop func() error) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	errs := make([]error, 4)
	for i := range errs {
		wg.Go(func() {
			for {
				if err := request(i); err != nil && errs[i] == nil {
					errs[i] = err
				}
				select {
				case <-done:
					return
				case <-time.After(4 * time.Millisecond):
				}
			}
		})
	}
	return func() error {
		close(done)
		wg.Wait()
		return errors.Join(errs...)
	}
}

// TestNginxReplaceAll: no request fails while all members are replaced as described in
// docs/reference/lbsync/drain.md.
func TestNginxReplaceAll(t *testing.T) {
	t.Parallel()
	for _, atOnce := range []bool{false, true} {
		t.Run(fmt.Sprintf("at once %t", atOnce), func(t *testing.T) {
			t.Parallel()
			b := lbtest.Nginx(t)
			var web []*httptest.Server
			for i := range 6 {
				web = append(web, lbtest.Web(t, fmt.Sprint("web-", i)))
			}
			src := newSource()
			cfg := startLoop(t, src, b.Dir, head+nginxTarget)
			show := func(serving, left []int) {
				var members []api.Member
				for _, i := range serving {
					members = append(members, member(fmt.Sprint("web-", i), web[i].Listener.Addr().String(), "alive"))
				}
				for _, i := range left {
					members = append(members, member(fmt.Sprint("web-", i), web[i].Listener.Addr().String(), "left"))
				}
				src.members(members...)
				lbtest.Eventually(t, func() error { return loaded(t, cfg, len(serving)) })
			}
			show([]int{0, 1, 2}, nil)
			var all []*http.Client
			for i := range 4 { // half of them make a new connection for each request
				all = append(all, &http.Client{Transport: &http.Transport{DisableKeepAlives: i%2 == 0}, Timeout: time.Minute})
			}
			stop := clients(func(i int) error {
				resp, err := all[i].Get("http://" + b.Addr)
				if err != nil {
					return err
				}
				defer func() { _ = resp.Body.Close() }()
				if text, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK {
					return fmt.Errorf("%s: %s %w", resp.Status, text, err)
				}
				return nil
			})
			replace(atOnce, func(serving, left []int) {
				show(serving, left)
				for _, i := range left { // its service ends after nginx has loaded the file without it
					web[i].Close()
				}
			})
			if err := stop(); err != nil {
				t.Error(err)
			}
		})
	}
}

// store writes a key through twemproxy, and reads it again.
func store(addr, key string) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return err
	}
	lines := bufio.NewScanner(conn)
	for _, s := range []struct{ send, want string }{{"set " + key + " 0 0 1\r\nx\r\n", "STORED"}, {"get " + key + "\r\n", "VALUE " + key + " 0 1"}} {
		if _, err := io.WriteString(conn, s.send); err != nil {
			return err
		}
		if !lines.Scan() || lines.Text() != s.want {
			return errors.Join(fmt.Errorf("got %q, want %q", lines.Text(), s.want), lines.Err())
		}
	}
	return nil
}
