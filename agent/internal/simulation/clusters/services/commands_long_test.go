//go:build long && !race

package services

import "testing"

func TestCommandsInAllMixes(t *testing.T) {
	t.Parallel()
	conditions := []condition{healthy, crashed, slow}
	for _, named := range conditions {
		// The order of the two other hosts makes no difference.
		for n, second := range conditions {
			for _, third := range conditions[n:] {
				hosts := [3]condition{named, second, third}
				testCommands(t, mix{hosts: hosts})

				// A backup can serve only if neither of the other hosts passes.
				if second != healthy {
					testCommands(t, mix{hosts: hosts, backup: true})
				}
			}
		}
	}
}
