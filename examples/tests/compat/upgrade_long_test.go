//go:build long

package compat

import "testing"

func TestRollingUpgradeInOtherOrders(t *testing.T) {
	tryRollingUpgrades(t, "seeds last", "seeds first")
}
