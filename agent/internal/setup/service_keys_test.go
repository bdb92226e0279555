package setup

import (
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install"
)

func TestPlanKeys(t *testing.T) {
	first, _ := bundle.NewKey("web")
	second, _ := bundle.NewKey("web")
	a, b := first.Host(), second.Host()
	for name, tt := range map[string]struct {
		o              ServiceOptions
		unread         error
		want           install.Keys
		changes, fails bool
	}{
		"keep":           {want: install.Keys{a}},
		"again":          {o: ServiceOptions{Key: &a}, want: install.Keys{a}},
		"add":            {o: ServiceOptions{Key: &b}, want: install.Keys{a, b}, changes: true},
		"replace":        {o: ServiceOptions{Key: &b, RemoveKey: a.ID()}, want: install.Keys{b}, changes: true},
		"contradiction":  {o: ServiceOptions{Key: &a, RemoveKey: a.ID()}, fails: true},
		"remove service": {o: ServiceOptions{Remove: true}, changes: true},
		"other host":     {o: ServiceOptions{Remove: true, NoStart: true, UnitDir: "/image"}, want: install.Keys{a}},
		"damaged":        {unread: install.ErrDamagedKey, fails: true},
		"repair":         {o: ServiceOptions{Key: &a}, unread: install.ErrDamagedKey, want: install.Keys{a}, changes: true},
	} {
		p, err := planKeys(install.Keys{a}, tt.unread, tt.o)
		if !slices.Equal(p.keys, tt.want) || (p.adds || p.removes) != tt.changes || (err != nil) != tt.fails {
			t.Errorf("%s: got %v, %v", name, p.keys, err)
		}
	}
}
