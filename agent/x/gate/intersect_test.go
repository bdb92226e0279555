package gate

import (
	"testing"

	"github.com/gossip/gossip/agent/service"
)

func TestIntersectKeepsTheBetterStatus(t *testing.T) {
	t.Parallel()
	web := func(id string, s service.Status) []Instance {
		return []Instance{{Service: "web", ID: id, Checks: []Check{{ID: "service:" + id, Status: s, Last: s}}}}
	}
	statuses := []service.Status{service.Passing, service.Warning, service.Critical}
	for _, id := range []string{"web-a", "web-b"} {
		for n := range 27 {
			first, second, now := n%3, n/3%3, n/9
			b := Note(web(id, statuses[second]), nil)
			b.Intersect(Note(web("web-a", statuses[first]), nil))
			if err := b.Judge(web(id, statuses[now]), Changed).Err(); (err != nil) != (now > min(first, second)) {
				t.Errorf("%s was %s, then %s, and is %s: %v", id, statuses[first], statuses[second], statuses[now], err)
			}
		}
	}
}
