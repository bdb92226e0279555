package install

import (
	"maps"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

func TestImages(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.images["shop:built"] = image{ID: "1"}
		h.images["shop:containerd"] = image{ID: "2", RepoDigests: []string{"shop@2"}}
		h.images["shop:migrated"] = image{ID: "3", RepoDigests: []string{"shop@4"}}
		for _, release := range []string{"built", "containerd", "migrated", "v3", "v1"} {
			h.want(h.do(protocol.ForDeploy, release, release), "[]")
		}
		for _, release := range []string{"v2", "v5", "v4"} {
			h.want(h.do(protocol.ForDeploy, release, release), "[]")
			h.want(h.do(protocol.ForRollback, "v1", release), "[]")
		}
		h.want(slices.Sorted(maps.Keys(h.images)), "[shop:built shop:containerd shop:v1 shop:v3 shop:v4]")

		h.edit("worker: {", "worker: {pull_policy: always, ")
		h.want(h.do(protocol.ForUndo, "v3", "undo"), "[*]")
		h.want(h.runs, "[compose * --pull=missing app migrate proxy worker]")
	})
}

func TestFailedReleaseIsPulledAgain(t *testing.T) {
	t.Parallel()
	withShop(t, func(h *fakeHost) {
		h.want(h.do(protocol.ForDeploy, "v2", "a"), "[]")
		h.want(h.do(protocol.ForRollback, "v1", "a"), "[]")
		h.want(h.runs, "[compose *")
		h.want(h.do(protocol.ForDeploy, "v2", "b"), "[]")
		h.want(h.runs, "[pull * shop:v2 *")
	})
}

func TestNewTagIsPulledFromItsRegistry(t *testing.T) {
	t.Parallel()
	for repository, want := range map[string]string{"registry.example.com/shop": "[*:v2]", "localhost:5000/shop": "[*:v2]", "team/shop": "[]"} {
		withShop(t, func(h *fakeHost) {
			h.edit("shop:", repository+":")
			h.images[repository+":v2"] = image{ID: "1", RepoDigests: []string{repository + "@1"}} // as containerd has it
			h.want(h.download("v2", "a"), want)
		})
	}
}
