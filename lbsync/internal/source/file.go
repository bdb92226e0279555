package source

import (
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/client"
)

// Fixed is a view that never changes.
type Fixed struct{ view client.View }

// Watch returns the view and a channel that is never closed.
func (f *Fixed) Watch() (client.View, <-chan struct{}) { return f.view, nil }

// FromFile reads the output of "gossip members -format=json" or "serf members -format=json" as a
// view.
func FromFile(path string) (*Fixed, error) {
	members, err := client.ReadMembers(path)
	if err != nil {
		return nil, fmt.Errorf("members: %w", err)
	}
	longAgo := time.Now().Add(-24 * time.Hour) // so that the view need not settle
	return &Fixed{client.View{Members: members, Connected: true, Since: longAgo, Updated: time.Now(), Rev: 1}}, nil
}
