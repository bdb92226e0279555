package observe

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestUnhealthyContainerHasTheStartTime(t *testing.T) {
	began := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		age    time.Duration
		events []Event
		want   api.DifferenceCode
	}{
		"slow start":     {40 * time.Second, nil, api.DifferenceStarting},
		"at the timeout": {4 * time.Minute, nil, api.DifferenceUnhealthy},
		"it has passed":  {40 * time.Second, []Event{{Healthy, began}}, api.DifferenceUnhealthy},
	} {
		comparison := Comparison{Expected: Expected{Began: began, StartTime: 4 * time.Minute, Services: []Service{{Name: "web", Replicas: 1}}}}
		web := Instance{Part: "web", Phase: Running, Health: "unhealthy", Created: began, Started: began, Events: c.events}
		if o, _ := comparison.Compare(Facts{Instances: []Instance{web}}, began.Add(c.age)); o.Find(c.want) == nil {
			t.Errorf("%s: got %+v", name, o.Differences)
		}
	}
}
