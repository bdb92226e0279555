package docker

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

func TestCachedPropertiesOfAUnitEnd(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		state  string
		change func(*Unit)
		want   int // runs of systemctl
	}{
		"nothing changes": {"active", func(*Unit) {}, 1},
		"time passes":     {"active", func(*Unit) { time.Sleep(cacheTime) }, 2},
		"another run":     {"active", func(u *Unit) { u.invocation = "of the run before" }, 2},
		"it starts":       {"activating", func(*Unit) {}, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			runs := 0
			u := &Unit{run: func(context.Context, ...string) (string, error) {
				runs++
				return "Id=gossip-test.service\nActiveState=" + tt.state, nil
			}}
			if _, err := u.Show(t.Context()); err != nil {
				t.Fatal(err)
			}
			tt.change(u)
			if _, err := u.Show(t.Context()); err != nil || runs != tt.want {
				t.Errorf("%s: %d runs, want %d; %v", name, runs, tt.want, err)
			}
		})
	}
}

func TestCachedSocketUnitEndsWithItsFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		runs := 0
		d := NewDaemon(func(context.Context, ...string) (string, error) {
			runs++
			return "ActiveState=inactive", nil
		})
		for i, step := range []struct {
			created int64
			runs    int // so far
		}{{1, 1}, {1, 1}, {2, 2}} {
			file, err := fstest.MapFS{"socket": {ModTime: time.Unix(step.created, 0)}}.Stat("socket")
			if err != nil {
				t.Fatal(err)
			}
			if err := d.checkActivation(t.Context(), file); err != nil || runs != step.runs {
				t.Errorf("step %d: %d runs, want %d; %v", i, runs, step.runs, err)
			}
		}
	})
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
		{listens, "ActiveState=active\nJob=71", ErrStopped},
		{listens, "ActiveState=deactivating", ErrStopped},
		{listens, "ActiveState=inactive", ErrStopped},
		{"ActiveState=inactive\nListen=" + path, "ActiveState=inactive", nil},
		{"ActiveState=active\nListen=/other", "ActiveState=inactive", nil},
	} {
		d := NewDaemon(func(_ context.Context, args ...string) (string, error) {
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
