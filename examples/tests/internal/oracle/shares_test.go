package oracle

import (
	"fmt"
	"testing"
	"time"
)

func TestShares(t *testing.T) {
	for name, tt := range map[string]struct {
		judged  bool
		serving int // of 10 hosts, after a time in which all have served
		want    Kind
	}{
		"all hosts serve":                    {true, 10, ""},
		"half of them get twice their share": {true, 5, ""},
		"fewer are overloaded":               {true, 4, Overload},
		"other drills drain and lose hosts":  {false, 1, ""},
	} {
		o, now := New("prod"), time.Now()
		for i := range 10 {
			o.Started(fmt.Sprint("web-", i), Member{Cluster: "prod", Web: true}, now)
		}
		if tt.judged {
			o.Shares()
		}
		var got Kind
		for _, serving := range []int{10, tt.serving} {
			for i := range 200 {
				if f := o.Request(now, now, fmt.Sprint("web-", i%serving), nil); f != nil {
					got = f.Kind
				}
			}
		}
		if got != tt.want {
			t.Errorf("%s: found %q, want %q", name, got, tt.want)
		}
	}
}
