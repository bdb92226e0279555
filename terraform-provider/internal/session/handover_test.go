package session

import (
	"testing"
	"time"
)

// A read of a key takes seconds if a member does not respond. That must not make the plan forget
// the resource that holds the object.
func TestPlanDestroyWaitsForASlowRead(t *testing.T) {
	for _, held := range []bool{true, false} {
		o := (&Agent{cfg: Config{Handover: time.Millisecond}}).KeyObject("id")
		done, result := o.Reading(), make(chan bool)
		go func() { result <- o.PlanDestroy(t.Context()) }()
		for o.reading.TryRLock() { // until PlanDestroy waits for the read
			o.reading.RUnlock()
			select {
			case <-result:
				t.Fatal("the plan has not waited for the read")
			case <-time.After(time.Millisecond):
			}
		}
		o.Plan(held)
		if done(); <-result != held {
			t.Errorf("want held = %t", held)
		}
	}
}
