package access

import (
	"net"
	"testing"
)

func TestAdminGroupAppliesToOpenConnections(t *testing.T) {
	t.Parallel()
	lookups := 0
	config := func(group string) Config {
		return Config{Default: Operate, AdminGroup: group, Admins: func(net.Conn) (string, bool) {
			lookups++
			return "alice", group == "ops"
		}}
	}
	g, err := New(Config{Default: Operate})
	if err != nil {
		t.Fatal(err)
	}
	client, closed := Client{Local: true, Peer: &Peer{}}, false
	defer g.Watch(client, g.Caller(client), func() { closed = true })()
	for _, group := range []string{"ops", "ops", "others"} {
		commit, err := g.Prepare(config(group))
		if err != nil || closed {
			t.Fatalf("before %s: closed is %t, %v", group, closed, err)
		}
		commit()
	}
	if !closed || lookups != 2 {
		t.Errorf("closed is %t after %d lookups", closed, lookups)
	}
}

func TestWatchOfAnOutdatedCaller(t *testing.T) {
	t.Parallel()
	g, err := New(Config{Default: Read})
	if err != nil {
		t.Fatal(err)
	}
	closed := false
	if g.Watch(Client{Local: true}, Caller{Level: Operate}, func() { closed = true })(); !closed {
		t.Error("the client keeps the rights from before a change")
	}
}
