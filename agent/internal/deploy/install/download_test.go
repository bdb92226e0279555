package install

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// download goes through the socket. It returns the error, or the images that it has pulled.
func (h *fakeHost) download(value, rollout string) string {
	h.t.Helper()
	host := func() string {
		return fmt.Sprint(h.all, h.runs, h.read(h.Compose), h.read(h.envFile()), h.read(h.path(recordFile)), h.accepts())
	}
	before := host()
	h.pulls = nil
	near, far := net.Pipe()
	go func() { _ = h.Serve(h.t.Context(), far, far) }()
	err := protocol.Download(h.t.Context(), near, protocol.Order{Purpose: protocol.ForDeploy, Rollout: rollout}, []byte(value))
	if host() != before {
		h.t.Fatalf("the download has changed the host:\n%s\n%s", before, host())
	}
	if _, missing := errors.AsType[protocol.MissingImageError](err); missing {
		return "missing: " + err.Error()
	}
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(h.pulls)
}

func TestInstallUsesItsDownload(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.edit("app:\n", "app:\n    pull_policy: always\n")
		h.want(h.download("v1", "same"), "[]")
		h.want(h.download("none", "typo"), "missing: manifest unknown")
		h.want(h.download("v2", "a"), "[shop:v2]")
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.want(h.pulls, "[]")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "[*]")
		h.want(h.do(protocol.ForDeploy, "v2", "b"), "[]")
		h.want(h.pulls, "[shop:v2]")

		h.want(h.download("v3", "c"), "[shop:v3]")
		delete(h.images, "shop:v3")
		h.want(h.do(protocol.ForDeploy, "v3", "c"), "[]")
		h.want(h.pulls, "[shop:v3]")

		h.onPull = func(context.Context) error { return errors.New("the registry is down") }
		h.want(h.download("v2", "d"), errDeferred.Error())
		h.want(h.do(protocol.ForDeploy, "v2", "d"), "[the pull of shop:v2 has failed*")
		h.want(h.pulls, "[]")
	})
}

func TestDownloadsRemoveOnlyTheirOwnImages(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.want(h.download("none", "a"), "missing: *")
		h.images["shop:none"] = image{ID: "built by hand"}
		for _, release := range []string{"v2", "v3", "bad1", "bad2", "bad2", "bad3", "v4"} {
			if h.want(h.download(release, release), "[shop:"+release+"]"); release[0] == 'v' {
				h.want(h.do(protocol.ForDeploy, release, release), "[]")
			}
		}
		h.want(slices.Sorted(maps.Keys(h.images)), "[shop:none shop:v2 shop:v3 shop:v4]")
	})
}

func TestDownloadVerifiesFilesFirst(t *testing.T) {
	t.Parallel()
	withKey(t, func(h keyedHost) {
		other, err := bundle.NewKey(h.Service)
		must(h.t, err)
		h.want(h.download(string(keyedHost{h.fakeHost, other}.seal("new", "shop:", "store:")), "a"), errDeferred.Error())
		h.want(h.pulls, "[]")

		value := h.seal("new", "shop:", "store:")
		h.onPull = func(context.Context) error { return errors.New("a secret") }
		h.want(h.download(string(value), "b"), "missing: the image of app cannot be pulled")
		h.onPull = nil
		h.want(h.download(string(value), "b"), "[store:v1]")
		h.want(h.send(protocol.ForDeploy, value, "b"), "[]")
		h.want(h.pulls, "[]")

		h.want(h.download("v2", "c"), errDeferred.Error())
		h.want(h.pulls, "[]")
	})
}

func TestDownloadDelaysNoInstall(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.onPull = func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		go func() {
			_ = h.Download(h.t.Context(), protocol.Order{Release: "v2", Purpose: protocol.ForDeploy, Rollout: "a"}, nil)
		}()
		synctest.Wait()
		h.want(h.pulls, "*shop:v2]")
		h.want(h.do(protocol.ForRestart, "v1", "b"), "[]")
	})
}

// Each start of Compose takes a fifth of the time of "up".
func TestCommandsWhileAHostIsDrained(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		reads := func() int {
			return len(where(h.outputs, func(line string) bool { return strings.HasPrefix(line, "docker compose") }))
		}
		h.want(h.download("v2", "a"), "[shop:v2]")
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.want(reads(), "2")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "[]")
		h.want(reads(), "2")
	})
}

// The agent gives the timeout only to the install.
func TestInstallWithATimeoutUsesItsDownload(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.want(h.download("v2", "a"), "[shop:v2]")
		h.want(h.carry(protocol.Order{Release: "v2", Purpose: protocol.ForDeploy, Rollout: "a", Timeout: time.Minute}, nil), "[]")
		h.want(h.pulls, "[]")
	})
}

func TestDownloadOfStockImages(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ added, want string }{
		"missing":        {"a: {image: redis}\n  b: {image: redis}", "[shop:v2 redis]"},
		"mistyped":       {`a: {image: "redis:none"}`, "missing: manifest unknown"},
		"a floating tag": {"a: {image: nginx, pull_policy: always}", "[shop:v2]"},
		"built":          {"a: {image: own}\n  b: {image: own, build: .}\n  c: {build: .}", "[shop:v2]"},
		"never pulled":   {"a: {image: own, pull_policy: never}", "[shop:v2]"},
		"no replicas":    {"a: {image: redis, scale: 0}", "[shop:v2]"},
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(h *fakeHost) {
				delete(h.stock, "postgres:17") // a container that is kept needs no image
				h.edit("  db:", "  "+tt.added+"\n  db:")
				h.want(h.download("v2", "a"), tt.want)
			})
		})
	}
}

func TestStockImageHasItsPlatformAndStays(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.edit("  db:", "  cache: {image: redis, platform: linux/amd64}\n  db:")
		h.want(h.download("v2", "a"), "[shop:v2 redis]")
		h.want(h.outputs, "*pull --quiet --platform=linux/amd64 -- redis]")
		h.want(h.download("v3", "b"), "[shop:v3]")
		h.want(slices.Sorted(maps.Keys(h.images)), "[redis shop:v1 shop:v3]")
	})
}
