package observe

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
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
		return nil, errStopped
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
		s := &dockerSource{expected: shop(), client: dockerClient{dial: d.dial}}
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
		if _, err := s.Read(t.Context()); !errors.Is(err, errStopped) {
			t.Fatalf("a daemon that stops its containers: %v", err)
		}
		d.stopping, d.hangs = false, true
		began := time.Now()
		if _, err := s.Read(t.Context()); !errors.Is(err, ErrSilent) || time.Since(began) != answerTimeout {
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
			s := &dockerSource{expected: shop(), client: dockerClient{dial: d.dial}}
			defer s.Close()
			f, err := s.Read(t.Context())
			if err != nil || len(f.Instances) != 1 || f.Instances[0].Phase != Running || f.Instances[0].Health != "healthy" || d.inspects != c.inspects {
				t.Errorf("%s: %+v, %v, after %d inspections", c.name, f, err, d.inspects)
			}
		})
	}
}

func TestNoConnectionStartsDocker(t *testing.T) {
	t.Parallel()
	path, err := filepath.Abs("daemon.go")
	file, _ := os.Stat(path)
	if err != nil || strings.Contains(path, " ") {
		t.Skip("the folder cannot stand in for that of a socket")
	}
	listens := "ActiveState=active\nListen=" + path + " (Stream)\nListen=[::1]:2375 (Stream)"
	for _, c := range []struct {
		socket, service string
		want            error
	}{
		{listens, "ActiveState=active\nJob=", nil},
		{listens, "ActiveState=active\nJob=71", errStopped},
		{listens, "ActiveState=deactivating", errStopped},
		{listens, "ActiveState=inactive", errStopped},
		{"ActiveState=inactive\nListen=" + path, "ActiveState=inactive", nil},
		{"ActiveState=active\nListen=/other", "ActiveState=inactive", nil},
	} {
		d := newDaemon(func(_ context.Context, args ...string) (string, error) {
			if slices.Contains(args, "docker.socket") {
				return c.socket, nil
			}
			return c.service, nil
		})
		if err := d.checkActivation(t.Context(), file); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
		if c.service = "ActiveState=deactivating"; c.socket == listens && d.checkActivation(t.Context(), file) == nil {
			t.Errorf("%+v: the last state of the service still counts", c)
		}
	}
}

func TestDockerHost(t *testing.T) {
	dir := t.TempDir()
	meta := filepath.Join(dir, "contexts", "meta", fmt.Sprintf("%x", sha256.Sum256([]byte("other"))))
	if err := errors.Join(os.MkdirAll(meta, 0o700),
		os.WriteFile(filepath.Join(meta, "meta.json"), []byte(`{"Endpoints":{"docker":{"Host":"unix:///other"}}}`), 0o600),
		os.WriteFile(filepath.Join(dir, "config.json"), []byte(`{"currentContext":"other"}`), 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("DOCKER_CONFIG", dir)
	for _, c := range []struct{ host, context, want string }{
		{"", "", "unix:///other"}, {"", "default", "unix:///var/run/docker.sock"}, {"unix:///own", "", "unix:///own"},
	} {
		t.Setenv("DOCKER_HOST", c.host)
		t.Setenv("DOCKER_CONTEXT", c.context)
		if got := dockerHost(); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
