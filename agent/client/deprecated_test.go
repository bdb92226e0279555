package client

import (
	"reflect"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

// An agent of the first release closes the connection on api.CommandCheckKey.
func TestCheckKeyWithFirstRelease(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, command string
		keys, primary map[string]int
		want          []string
	}{
		{"installed", api.CommandInstallKey, map[string]int{"k": 2}, nil, nil},
		{"half installed", api.CommandUseKey, map[string]int{"k": 1}, nil, []string{api.KeyMissing}},
		{"unused", api.CommandRemoveKey, map[string]int{"k": 2, "p": 2}, map[string]int{"p": 2}, nil},
		{"in use", api.CommandRemoveKey, map[string]int{"k": 2, "p": 2}, map[string]int{"k": 1, "p": 1}, []string{api.KeyInUse}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c, a := play(t)
			go func() {
				a.expect(api.CommandStats, 2, nil)
				a.send(api.ResponseHeader{Seq: 2}, api.Stats{"gossip": {"version": "dev"}})
				a.expect(api.CommandMembers, 3, nil)
				a.send(api.ResponseHeader{Seq: 3}, api.MembersResponse{})
				a.expect(api.CommandListKeys, 4, nil)
				a.send(api.ResponseHeader{Seq: 4}, api.KeyResponse{NumNodes: 2, NumResp: 2, Keys: tc.keys, PrimaryKeys: tc.primary})
			}()
			risks, err := c.CheckKey(t.Context(), tc.command, "k")
			var got []string
			for _, r := range risks {
				got = append(got, r.Reason)
			}
			if err != nil || !reflect.DeepEqual(got, tc.want) {
				t.Errorf("got %v, %v, want %v", risks, err, tc.want)
			}
		})
	}
}

func TestStreamCountsEventsDroppedByAgent(t *testing.T) {
	t.Parallel()
	c, a := play(t)
	go func() {
		a.expect(api.CommandStream, 2, new(api.StreamRequest))
		a.send(api.ResponseHeader{Seq: 2}, api.ResponseHeader{Seq: 2}, map[string]any{"Event": "x-gossip-dropped", "Dropped": 7})
		_ = a.conn.Close()
	}()
	s, err := c.Stream(t.Context(), "user,x-gossip-dropped")
	if err != nil {
		t.Fatal(err)
	}
	if e := <-s.C(); e == nil || e.EventType() != "x-gossip-dropped" || s.Dropped() != 7 {
		t.Errorf("got %+v, and %d dropped", e, s.Dropped())
	}
}
