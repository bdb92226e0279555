package serviceinit

import (
	"testing"

	"github.com/gossip/gossip/agent/internal/deploy/install"
)

func TestFirstComposeServiceOnIPv6NeedsACheck(t *testing.T) {
	t.Parallel()
	plain := Options{ServiceOptions: defined{Name: "web", Port: 80}, Compose: "/a"}
	checked := Options{ServiceOptions: defined{Name: "web", Port: 80, Check: "/health"}, Compose: "/a"}
	for name, tt := range map[string]struct {
		o                        Options
		member                   string
		repeated, hostNetworking bool
		refused                  bool
	}{
		"IPv6":              {o: plain, member: "fd00::1", refused: true},
		"a setting":         {o: plain, member: "[fd00::1]:7946", refused: true},
		"with a check":      {o: checked, member: "fd00::1"},
		"IPv4":              {o: plain, member: "10.0.0.1"},
		"mapped IPv4":       {o: plain, member: "::ffff:10.0.0.1"},
		"all addresses":     {o: plain, member: "[::]:7946"},
		"host networking":   {o: plain, member: "fd00::1", hostNetworking: true},
		"repeated":          {o: plain, member: "fd00::1", repeated: true},
		"without Docker":    {o: Options{ServiceOptions: plain.ServiceOptions, Program: "/a"}, member: "fd00::1"},
		"defined in a file": {o: Options{ServiceOptions: defined{Name: "web"}, Compose: "/a"}, member: "fd00::1"},
	} {
		var h serviceHost
		if tt.repeated {
			h.spec = install.Spec{Service: "web", Compose: "/a", Port: 80}
		}
		err := checkProxy(h, tt.o, tt.member, func() (bool, error) { return !tt.hostNetworking, nil })
		if (err != nil) != tt.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
