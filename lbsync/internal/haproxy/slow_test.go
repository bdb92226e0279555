package haproxy

import (
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
)

func TestCheckIsSlowerThanConnectTimeout(t *testing.T) {
	t.Parallel()
	short := config.Backend{ConnectTimeout: 300 * time.Millisecond}
	for _, c := range []struct {
		backend config.Backend
		check   string
		want    bool
	}{
		{short, "L4OK,500", true},
		{short, "* L4OK,500", true},
		{short, "L4OK,200", false},
		{short, "L4TOUT,2000", false},
		{short, "L7OK,500", false}, // the response may have taken the time
		{config.Backend{}, "L4OK,500", false},
		{config.Backend{ConnectTimeout: short.ConnectTimeout, Options: "ssl"}, "L6OK,500", false},
	} {
		servers := map[string]plan.Server{"a": {}}
		if err := addStat(servers, "# pxname,svname,scur,status,bck,check_status,check_duration\nweb,a,0,UP,0,"+c.check); err != nil {
			t.Fatal(err)
		}
		if got := new(Adapter).slow(c.backend, servers["a"]); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
