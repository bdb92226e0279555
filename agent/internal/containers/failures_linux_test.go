package containers

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// In each case, no instance shows the failure.
func TestFailuresReachTheAgent(t *testing.T) {
	t.Run("a stopped Docker", func(t *testing.T) {
		t.Parallel()
		h := newHost(t, func(h *host) { h.setStopped(true) })
		h.awaitFailure("*the Docker daemon does not run*")
		h.setStopped(false)
		h.awaitFailure("")
	})
	t.Run("a failing list", func(t *testing.T) {
		h, _ := withShop(t, nil)
		h.stopWatcher()
		h.locked(func() { h.onList = func(*http.Request, *[]map[string]any) { panic(http.ErrAbortHandler) } })
		h.startWatcher()
		h.awaitFailure("*cannot read the containers*")

		// Events still count, and the container that the watcher does not know keeps its instance.
		h.run("new", "NAME=new")
		h.await("new passing; " + passing)
		h.locked(func() { h.onList = nil })
		h.awaitFailure("")
	})
	t.Run("a long name", func(t *testing.T) {
		t.Parallel()
		h := newHost(t, nil)
		c := h.run(strings.Repeat("c", 200), "NAME=shop")
		h.awaitFailure("*cannot publish the container ccc*")
		h.remove(c)
		h.awaitFailure("")
	})
	t.Run("an ID that a file uses", func(t *testing.T) {
		t.Parallel()
		h := newHost(t, func(h *host) {
			h.configure = func(cfg *agent.Config) {
				cfg.Services = []definition.Service{{ID: "docker:shop:80", Name: "db"}}
				cfg.Services[0].Complete()
			}
		})
		c := h.run("shop", "NAME=shop")
		h.awaitFailure("*cannot register docker:shop:80*")
		h.remove(c)
		h.awaitFailure("")
	})
}

func TestOffEndsTheWarning(t *testing.T) {
	t.Parallel()
	h := newHost(t, func(h *host) { h.setStopped(true) })
	h.awaitFailure("*Docker*")
	h.stopWatcher()
	_, err := Withdraw(t.Context(), h.client, false)
	h.must(err)
	h.awaitFailure("")
}

// Docker has dropped the image of each container, and another build has its name.
func TestRebuiltImage(t *testing.T) {
	t.Parallel()
	h := newHost(t, func(h *host) {
		h.images["app"] = fakeImage{map[string]string{"SERVICE_NAME": "db"}, "sha256:same"}
		for _, c := range []struct{ container, label, manifest string }{
			{"shop", "NAME=shop", "same"}, {"image", "NAME=db", "same"}, {"changed", "NAME=db", "other"},
		} {
			created := h.create(c.container, c.label)
			h.must(json.Unmarshal([]byte(`{"Image": "sha256:gone-`+c.manifest+`", "Config": {"Image": "app"},
				"ImageManifestDescriptor": {"digest": "sha256:`+c.manifest+`", "platform": `+fakePlatform+`}}`), &created.Container))
			h.start(created)
		}
	})
	h.await(passing)
	h.awaitFailure("*but cannot publish the container changed: the image was deleted*again see *")
}
