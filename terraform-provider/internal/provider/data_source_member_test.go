package provider

import "testing"

func TestMember(t *testing.T) {
	t.Parallel()
	s := serve(t, fleet(t))
	s.readFails("gossip_member", `"name": "web"`, "n1 does not know a member with this name")
	s.readFails("gossip_member", `"name": "web-3"`, "n1 sees it as failed")
	s.readFails("gossip_member", `"name": "web-3", "wait": {"poll": "10ms"}, "timeouts": {"read": "1ms"}`, "0 of 1 members after")

	s.reads("gossip_member", `"name": "web-3", "status": "failed"`, attributes{"endpoint": "10.0.0.3:7946"})
	s.reads("gossip_member", `"name": "web-1", "wait": {}`, attributes{
		"observer": "n1", "status": "alive", "address": "2001:db8::1", "port": "7947",
		"endpoint": "[2001:db8::1]:7947", "tags.zone": "a", "protocol": "5",
	})
}
