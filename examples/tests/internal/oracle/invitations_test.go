package oracle

import (
	"testing"
	"time"
)

func TestLookupsAndTokens(t *testing.T) {
	o := fleet()
	o.Reconnected("b", at(100))
	for name, tt := range map[string]struct {
		got  *Finding
		want Kind
	}{
		"an error while apart":    {o.LookedUp("a", Lookup{Asked: at(500)}), ""},
		"a denial while apart":    {o.LookedUp("a", Lookup{Asked: at(1), Denied: true}), FalseDenial},
		"an error within 10 s":    {o.LookedUp("b", Lookup{Asked: at(110)}), ""},
		"a denial within 10 s":    {o.LookedUp("b", Lookup{Asked: at(101), Denied: true}), FalseDenial},
		"an error after 10 s":     {o.LookedUp("b", Lookup{Asked: at(111)}), SplitCluster},
		"an answer after 10 s":    {o.LookedUp("b", Lookup{Asked: at(111), Found: true}), ""},
		"a valid token":           {Accepted("a", at(5), time.Time{}), ""},
		"a token within a second": {Accepted("a", at(5), at(4)), ""},
		"a token after a second":  {Accepted("a", at(6), at(4)), RevokedToken},
	} {
		if tt.got == nil && tt.want != "" || tt.got != nil && tt.got.Kind != tt.want {
			t.Errorf("%s: %v, want %q", name, tt.got, tt.want)
		}
	}
}
