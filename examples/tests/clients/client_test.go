//go:build long && linux

package clients

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

const (
	pause   = 500 * time.Millisecond // between the starts of two requests
	timeout = 2 * time.Second
)

// request is what a client got.
type request struct {
	start  time.Time
	took   time.Duration
	answer string
}

func (r request) lost() bool { return addresses[r.answer] == "" || r.took > timeout }

func (r request) String() string {
	return fmt.Sprintf("\n\t%s, %.1f s: %.200s", r.start.Format("15:04:05.0"), r.took.Seconds(), r.answer)
}

// client is a running program, which sends requests in sequence until its input is closed.
type client struct {
	program
	input io.WriteCloser
	log   string // the path of its standard error

	mu       sync.Mutex
	requests []request
}

// start returns when the program has started.
func (c *cluster) start(p program) *client {
	fill := strings.NewReplacer("SETTING", c.page.blocks(c.T, cmp.Or(p.section, p.name))[0]).Replace
	cmd := c.shell(edge, "cd $(mktemp -d)\n"+writeFile("code", fill(p.code))+fill(p.start))
	log, err := os.Create(filepath.Join(c.TempDir(), "log"))
	c.check(err)
	defer log.Close()
	cmd.Stderr = log
	input, err := cmd.StdinPipe()
	c.check(err)
	output, err := cmd.StdoutPipe()
	c.check(err)
	c.check(cmd.Start())

	cl := &client{program: p, input: input, log: log.Name()}
	answers := bufio.NewScanner(output)
	if !answers.Scan() || answers.Text() != "started" {
		c.Fatalf("%s does not start without the name: %s\n%s", p.name, answers.Text(), cl.lastLog())
	}
	go func() {
		cl.send(answers)
		_ = cmd.Wait()
	}()
	return cl
}

func (cl *client) send(answers *bufio.Scanner) {
	for {
		start := time.Now()
		next := time.After(pause)
		if _, err := io.WriteString(cl.input, "\n"); err != nil || !answers.Scan() {
			return
		}
		cl.mu.Lock()
		cl.requests = append(cl.requests, request{start, time.Since(start), answers.Text()})
		cl.mu.Unlock()
		<-next
	}
}

// since returns the requests that have ended after a time.
func (cl *client) since(t time.Time) []request {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(cl.requests), func(r request) bool { return r.start.Add(r.took).Before(t) })
}

func (cl *client) lostSince(t time.Time) []request {
	return slices.DeleteFunc(cl.since(t), func(r request) bool { return !r.lost() })
}

func (cl *client) lastLog() string {
	log, _ := os.ReadFile(cl.log)
	return harness.LastLines(string(log), 15)
}
