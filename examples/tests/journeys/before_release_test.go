//go:build long && release

package journeys

import "testing"

// These journeys have Compose 1, or change the version. The check of the manual does not count them.

func TestDeploysWithCompose1(t *testing.T) { runJourney(t, deployJourney(withCompose1)) }

func TestUpgradeAndBack(t *testing.T) {
	runJourney(t, (*cluster).upgradeAndBack, lastVersion(t))
}
