package observe

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/system/docker"
)

// fakeDocker has a running worker, a container of "compose run", and one that is being removed.
type fakeDocker struct {
	events   string
	hangs    bool
	stopping bool
	inspects int

	state        string // of the worker, if it does not just run
	afterInspect func()
}

const workerLabels = `"com.docker.compose.service":"worker","com.docker.compose.oneoff":"False"`

func (d *fakeDocker) event(action, detail string) {
	d.events += fmt.Sprintf(`{"Action":%q,"timeNano":%d,"Actor":{"ID":"a","Attributes":{%s,"exitCode":%q,"signal":%[4]q}}}`+"\n",
		action, time.Now().UnixNano(), workerLabels, detail)
}

func (d *fakeDocker) dial(context.Context) (net.Conn, error) {
	if d.stopping {
		return nil, docker.ErrStopped
	}
	near, far := net.Pipe()
	go func() {
		for requests := bufio.NewReader(far); ; {
			r, err := http.ReadRequest(requests)
			if err != nil || d.hangs {
				return
			}
			status, body := http.StatusOK, ""
			switch r.URL.Path {
			case "/_ping":
			case "/v1.52/events":
				body = d.events
			case "/v1.52/containers/json":
				body = fmt.Sprintf(`[{"Id":"a","Labels":{%s}},{"Id":"gone","Labels":{%[1]s}},{"Id":"run","Labels":{%s}}]`,
					workerLabels, strings.Replace(workerLabels, "False", "True", 1))
			case "/v1.52/containers/a/json", "/v1.52/containers/run/json":
				d.inspects++
				body = `{"Config":{"Image":"shop:v2","Labels":{` + workerLabels + `}},"State":{` + cmp.Or(d.state, `"Status":"running"`) + `}}`
				if d.afterInspect != nil {
					d.afterInspect()
				}
			default:
				status = http.StatusNotFound
			}
			fmt.Fprintf(far, "HTTP/1.1 %d\r\nApi-Version: 1.52\r\nContent-Length: %d\r\n\r\n%s", status, len(body), body)
		}
	}()
	return near, nil
}

func TestDockerSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := &fakeDocker{}
		s := &dockerSource{expected: shop(), client: docker.NewClient(d.dial)}
		defer s.Close()
		expect := func(when string, crashes, inspects int) {
			t.Helper()
			time.Sleep(time.Second)
			f, err := s.Read(t.Context())
			if err != nil || len(f.Instances) != 1 || len(historyOf(f.Instances[0], time.Time{}).crashes) != crashes || d.inspects != inspects {
				t.Fatalf("%s: %+v, %v, after %d inspections", when, f, err, d.inspects)
			}
		}
		d.event("kill", "1")
		d.event("die", "137")
		d.event("start", "")
		expect("a reload, and then no memory", 1, 1)
		expect("the same events again", 1, 1)
		d.event("kill", "15")
		d.event("die", "143")
		d.event("start", "")
		expect("docker restart", 1, 2)

		d.stopping = true
		if _, err := s.Read(t.Context()); !errors.Is(err, docker.ErrStopped) {
			t.Fatalf("a daemon that stops its containers: %v", err)
		}
		d.stopping, d.hangs = false, true
		began := time.Now()
		if _, err := s.Read(t.Context()); !errors.Is(err, ErrSilent) || time.Since(began) != docker.AnswerTimeout {
			t.Fatalf("a daemon that hangs: %v after %v", err, time.Since(began))
		}
		synctest.Wait()
		d.hangs, d.events = false, ""
		expect("a new daemon", 1, 3)
	})
}

// The old state with the new event would look like a relapse, and fail a good deploy.
func TestContainerChangesAfterItsInspection(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, before, event string
		changes, inspects   int
	}{
		{"a slow start ends", `"Status":"running","Health":{"Status":"unhealthy"}`, "health_status: healthy", 1, 2},
		{"docker restart ends", `"Status":"exited"`, "start", 1, 2},
		{"the changes never end", "", "start", 100, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &fakeDocker{state: c.before}
			d.afterInspect = func() {
				if d.inspects <= c.changes {
					d.state = `"Status":"running","Health":{"Status":"healthy"}`
					d.event(c.event, fmt.Sprint(d.inspects))
				}
			}
			s := &dockerSource{expected: shop(), client: docker.NewClient(d.dial)}
			defer s.Close()
			f, err := s.Read(t.Context())
			if err != nil || len(f.Instances) != 1 || f.Instances[0].Phase != Running || f.Instances[0].Health != "healthy" || d.inspects != c.inspects {
				t.Errorf("%s: %+v, %v, after %d inspections", c.name, f, err, d.inspects)
			}
		})
	}
}
