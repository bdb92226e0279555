package serviceinit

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
		o              Options
		unread         error
		want           install.Keys
		changes, fails bool
	}{
		"keep":           {want: install.Keys{a}},
		"again":          {o: Options{Key: &a}, want: install.Keys{a}},
		"add":            {o: Options{Key: &b}, want: install.Keys{a, b}, changes: true},
		"replace":        {o: Options{Key: &b, RemoveKey: a.ID()}, want: install.Keys{b}, changes: true},
		"contradiction":  {o: Options{Key: &a, RemoveKey: a.ID()}, fails: true},
		"remove service": {o: Options{ServiceOptions: defined{Remove: true}}, changes: true},
		"other host":     {o: Options{ServiceOptions: defined{Remove: true, NoStart: true}, UnitDir: "/image"}, want: install.Keys{a}},
		"damaged":        {unread: install.ErrDamagedKey, fails: true},
		"repair":         {o: Options{Key: &a}, unread: install.ErrDamagedKey, want: install.Keys{a}, changes: true},
	} {
		p, err := planKeys(install.Keys{a}, tt.unread, tt.o)
		if !slices.Equal(p.keys, tt.want) || (p.adds || p.removes) != tt.changes || (err != nil) != tt.fails {
			t.Errorf("%s: got %v, %v", name, p.keys, err)
		}
	}
}
