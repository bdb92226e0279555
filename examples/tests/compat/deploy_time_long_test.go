//go:build long

package compat

import (
	"testing"
	"time"
)

// A good deploy with default options, of two hosts with an HTTP check, under requests through HAProxy.
func TestGoodDeployTakesNoLonger(t *testing.T) {
	took := map[*build]time.Duration{}
	for _, b := range []*build{previous, tree} {
		t.Run(b.name, func(t *testing.T) {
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

			began := time.Now()
			driver.cli("deploy", "shop", "v2").ok(t, "Deployed")
			took[b] = time.Since(began)
		})
	}

	ratio := took[tree].Seconds() / took[previous].Seconds()
	t.Logf("%v with %s, and %v now: %.3f times as long", took[previous], previous.name, took[tree], ratio)
	if ratio > 1.05 {
		t.Error("a good deploy may take 1.05 times as long as with the last release")
	}
}
