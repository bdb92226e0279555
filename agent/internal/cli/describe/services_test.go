package describe

import (
	"testing"

	"github.com/gossip/gossip/agent/service"
)

func TestEndpoint(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"10.0.0.1":       "10.0.0.1:80",
		"fd00::1":        "[fd00::1]:80",
		"db.example.com": "db.example.com:80",
	} {
		if got := Endpoint(service.Instance{Address: address, Port: 80}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
