package serviceinit

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/frame"
	"github.com/gossip/gossip/agent/internal/setup"
)

// serveDeploy is an agent that has the release v2, and one rollout.
func serveDeploy(conn net.Conn, r api.Rollout) {
	defer conn.Close()
	in := frame.NewReader(conn)
	for {
		var h api.RequestHeader
		header, err := in.Next(nil, 1<<20)
		if err != nil || frame.Decode(header, &h) != nil {
			return
		}
		if _, err := in.Next(nil, 1<<20); err != nil {
			return
		}

		reply := []any{api.ResponseHeader{Seq: h.Seq}}
		switch h.Command {
		case api.CommandKVList:
			reply = append(reply, api.KVListResponse{Entries: []api.Entry{{Value: []byte("v2")}}})
		case api.CommandRolloutStatus:
			reply = append(reply, r)
		}
		var data []byte
		for _, part := range reply {
			data, _ = frame.Append(data, part)
		}
		_, _ = conn.Write(data)
	}
}

func TestInitEndsNoMigration(t *testing.T) {
	t.Parallel()
	migrating := api.RolloutMember{Name: "web-1", Code: protocol.WaitMigration}
	for name, tt := range map[string]struct {
		member                     api.RolloutMember
		reinstall, serves, refused bool
	}{
		"-reinstall":          {member: migrating, reinstall: true, refused: true},
		"repeated in a pause": {member: migrating, serves: true, refused: true},
		"no install":          {member: migrating},
		"it has ended":        {member: api.RolloutMember{Name: "web-1"}, reinstall: true},
		"on another host":     {member: api.RolloutMember{Name: "web-2", Code: protocol.WaitMigration}, reinstall: true},
	} {
		dial := func(context.Context, string, string) (net.Conn, error) {
			here, there := net.Pipe()
			go serveDeploy(there, api.Rollout{ID: "7", Members: []api.RolloutMember{tt.member}})
			return here, nil
		}
		cl, err := client.Dial(t.Context(), client.Config{Dialer: dial})
		if err != nil {
			t.Fatal(err)
		}

		s := serviceRun{
			Options: Options{ServiceOptions: defined{Name: "web", Port: 80}, Reinstall: tt.reinstall},
			service: new(setup.ServiceRun),
			plan:    servicePlan{spec: &install.Spec{Service: "web"}},
			agent:   localAgent{&setup.LocalAgent{Client: cl, Name: "web-1"}},
		}
		err = s.decideRelease(t.Context(), tt.serves)
		_ = cl.Close()
		if (err != nil) != tt.refused || strings.Contains(fmt.Sprint(err), "rollout abort 7") != tt.refused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
