package members

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

type listedEvent struct {
	ID, Name, NodeFilter string
	Payload              []byte
}

// listEvents returns the answer to event/list with its index.
func listEvents(t *testing.T, a *node.Agent, query string) (list []listedEvent, index string) {
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://%s/v1/event/list?%s", a.HTTPAddr(), query), nil)
	resp, err := http.DefaultClient.Do(req)
	if err == nil {
		defer resp.Body.Close()
		index, err = resp.Header.Get("X-Consul-Index"), json.NewDecoder(resp.Body).Decode(&list)
	}
	if err != nil {
		t.Error(err)
	}
	return list, index
}

// TestEventsOfConsul: an event reaches its audience only, with the ID that its sender got.
func TestEventsOfConsul(t *testing.T) {
	t.Parallel()
	agents := nodetest.Cluster(t, "fire", 2, func(_ int, cfg *agent.Config) { cfg.HTTPAddr = "127.0.0.1:0" })
	a, b := agents[0], agents[1]
	fire := func(path string) (e listedEvent) {
		t.Helper()
		if got := clustertest.AskConsul(t, a, "PUT event/fire/"+path, "two\nlines"); json.Unmarshal([]byte(got[4:]), &e) != nil {
			t.Fatalf("%s: %s", path, got)
		}
		return e
	}
	clustertest.AskConsul(t, b, "PUT agent/service/register", `{"Name": "web", "Tags": ["v2"]}`)
	if list, index := listEvents(t, b, ""); len(list) != 0 || index != "1" {
		t.Fatalf("without events: got %v with the index %s", list, index)
	}
	blocked := make(chan []listedEvent, 1)
	go func() {
		list, _ := listEvents(t, b, "name=tagged&index=1")
		blocked <- list
	}()
	fire("named?node=^" + a.View().Load().Local + "$")
	fire("other?service=web&tag=v1")
	tagged := fire("tagged?service=^web&tag=v2")
	if list := <-blocked; len(list) != 1 || list[0].ID != tagged.ID || string(list[0].Payload) != "two\nlines" {
		t.Errorf("the blocking query returned %v, want %v", list, tagged)
	}
	last := fire("all")
	for i, want := range []string{"named all", "tagged all"} {
		var got []string
		agenttest.Poll(t, want, func() bool {
			list, _ := listEvents(t, agents[i], "")
			got = nil
			for _, e := range list {
				got = append(got, e.Name)
			}
			return strings.Join(got, " ") == want
		}, func() string { return fmt.Sprint(got) })
	}
	id := strings.ReplaceAll(last.ID, "-", "")
	high, _ := strconv.ParseUint(id[:16], 16, 64)
	low, _ := strconv.ParseUint(id[16:], 16, 64)
	want := strconv.FormatUint(high^low, 10)
	if list, index := listEvents(t, b, "wait=20ms&index="+want); len(list) != 2 || index != want {
		t.Errorf("got %v with the index %s, want %s", list, index, want)
	}
}
