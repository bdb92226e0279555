//go:build long

package decide

import (
	"slices"
	"testing"
)

var allRates = []float64{0.2, 1, 3, 10, 100}

func TestErrorRuleAtAllRates(t *testing.T) {
	t.Parallel()
	main, variants := errorRows()
	for _, row := range slices.Concat(main, variants) {
		t.Run(row.name, func(t *testing.T) { row.run(t, allRates, 1, 2, 4) })
	}
}

func TestErrorRuleWithFiftyHosts(t *testing.T) {
	t.Parallel()
	main, _ := errorRows()
	for _, row := range main {
		t.Run(row.name, func(t *testing.T) { row.run(t, allRates, 50) })
	}
}
