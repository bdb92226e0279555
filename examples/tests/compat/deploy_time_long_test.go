//go:build long

package compat

import (
	"slices"
	"testing"
	"time"
)

// A good deploy with default options, of two hosts with an HTTP check, under requests through HAProxy.
// A deploy can wait for the next run of a check, which alone takes about as long as the tolerance.
// So the fastest of three counts. Both clusters run at once, and so have the same load of the machine.
func TestGoodDeployTakesNoLonger(t *testing.T) {
	var before, now []time.Duration
	t.Run("deploys", func(t *testing.T) {
		parallel(t, previous.name, func(t *testing.T) { before = timeGoodDeploys(t, previous) })
		parallel(t, tree.name, func(t *testing.T) { now = timeGoodDeploys(t, tree) })
	})
	if len(before) == 0 || len(now) == 0 {
		return // a subtest has failed, or was not selected
	}

	ratio := slices.Min(now).Seconds() / slices.Min(before).Seconds()
	t.Logf("%v with %s, and %v now: %.3f times as long", before, previous.name, now, ratio)
	if ratio > 1.05 {
		t.Error("a good deploy may take 1.05 times as long as with the last release")
	}
}

func timeGoodDeploys(t *testing.T, b *build) (took []time.Duration) {
	hosts := newCluster(t, nil, b, b)
	driver := hosts[0]
	for _, h := range hosts {
		h.addShopWithMeta(object{}, func(string, string) bool { return false })
		driver.await("resolve -short shop.service", h.ip)
	}
	driver.deploy(b, "v1").ok(t)
	driver.startShopProxy()
	driver.syncShopProxy()
	driver.requestShop()

	for _, release := range []string{"v2", "v3", "v4"} {
		began := time.Now()
		driver.cli("deploy", "shop", release).ok(t, "Deployed")
		took = append(took, time.Since(began))
	}
	return took
}
