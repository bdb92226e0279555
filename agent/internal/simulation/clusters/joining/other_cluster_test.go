package joining

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

// joinHosts is 'gossip join' on a host, with the addresses of other hosts.
func joinHosts(f clustertest.Fleet, from int, to ...int) (int, error) {
	var addrs []string
	for _, host := range to {
		addrs = append(addrs, inmemory.Addr(host).String())
	}
	return f.Nth(from).Client().Join(f.T.Context(), addrs, false)
}

func wantRefusal(f clustertest.Fleet, reached, from int, to ...int) {
	f.T.Helper()
	n, err := joinHosts(f, from, to...)
	if n != reached || !strings.Contains(fmt.Sprint(err), "gossip join -force") {
		f.T.Errorf("host %d joins %v: reached %d, %v", from, to, n, err)
	}
}

// twins starts production on the hosts 0 and 1, and staging on 2 and 3, with the same name and key.
func twins(f clustertest.Fleet, p clustertest.Place) {
	f.Run(p.With(0), 0, 1)
	f.Run(p.With(2), 2, 3)
	f.Put(0, "db=production")
	f.Put(2, "db=staging")
	time.Sleep(10 * time.Second)
}

func TestJoinRefusesAnotherCluster(t *testing.T) {
	clustertest.EachGuard(t, func(_ *testing.T, f clustertest.Fleet, p clustertest.Place) {
		twins(f, p)
		wantRefusal(f, 0, 3, 1)
		wantRefusal(f, 0, 0, 2)
		wantRefusal(f, 1, 3, 2, 1)
		time.Sleep(time.Minute)
		f.WantOneCluster("db=production", 0, 1)
		f.WantOneCluster("db=staging", 2, 3)
	})
}

func TestJoinRefusesLastHostOfAnotherCluster(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		twins(f, clustertest.Guards["key"])
		f.Leave(3)
		time.Sleep(10 * time.Second)
		wantRefusal(f, 0, 2, 1)
		wantRefusal(f, 0, 1, 2)
		f.WantOneCluster("db=production", 0, 1)
		f.WantOneCluster("db=staging", 2)
	})
}

func TestJoinHealsSplitCluster(t *testing.T) {
	clustertest.EachGuard(t, func(_ *testing.T, f clustertest.Fleet, p clustertest.Place) {
		f.Run(p.With(0), 0, 1, 2, 3)
		f.Put(0, "a=1")
		f.Part(2, 3)
		time.Sleep(2 * time.Minute)
		f.WantAlive(2, 1, 2)
		f.Part()
		_, err := joinHosts(f, 2, 1)
		f.Must(err)
		time.Sleep(35 * time.Second)
		f.WantOneCluster("a=1", 0, 1, 2, 3)
	})
}

// Like Serf agents, agents without entries name no store.
func TestJoinOfGroupWithoutEntries(t *testing.T) {
	for _, from := range []int{0, 2} {
		t.Run(fmt.Sprint("from ", from), func(t *testing.T) {
			clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
				f.Run(clustertest.Place{}.With(0), 0, 1)
				f.Run(clustertest.Place{}.With(2), 2, 3)
				f.Put(0, "a=1")
				_, err := joinHosts(f, from, 2-from)
				f.Must(err)
				time.Sleep(35 * time.Second)
				f.WantOneCluster("a=1", 0, 1, 2, 3)
			})
		})
	}
}

// Terraform joins the addresses one after the other.
func TestHostWithEarlyWriteJoinsEachAddress(t *testing.T) {
	clustertest.WithFleet(t, func(_ *testing.T, f clustertest.Fleet) {
		f.Run(clustertest.Place{}.With(0), 0, 1, 2)
		f.Run(clustertest.Place{}, 3)
		f.Put(0, "a=1")
		f.Put(3, "b=1")
		for to := range 3 {
			_, err := joinHosts(f, 3, to)
			f.Must(err)
		}
		time.Sleep(10 * time.Second)
		f.WantOneCluster("a=1 b=1", 0, 1, 2, 3)
	})
}
