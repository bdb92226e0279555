package clustertest

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// Member returns the member with a name, or the zero value.
func Member(members []api.Member, name string) api.Member {
	for _, m := range members {
		if m.Name == name {
			return m
		}
	}
	return api.Member{}
}

// WriteEntry writes an entry, which must not stay unsaved, and returns it.
func WriteEntry(t *testing.T, a *node.Agent, key, value string) api.Entry {
	t.Helper()
	resp, err := a.Session().KVWrite(t.Context(), api.KVWriteRequest{Writes: []api.KVWrite{{Key: key, Value: []byte(value)}}})
	if err != nil || resp.Unsaved != "" || len(resp.Entries) != 1 {
		t.Fatalf("write %s: %+v, %v", key, resp, err)
	}
	return resp.Entries[0]
}

// ListEntries returns the entries of users on an agent as text, or why it cannot list them yet.
// Values are cut after 20 characters.
func ListEntries(t *testing.T, a *node.Agent) string {
	t.Helper()
	var texts []string
	req := api.KVListRequest{Prefix: true}
	for more := true; more; {
		resp, err := a.Session().KVList(t.Context(), req)
		if err != nil {
			return "error: " + err.Error()
		}
		for _, e := range resp.Entries {
			texts = append(texts, fmt.Sprintf("%s=%.20s", e.Key, e.Value))
			req.After = e.Key
		}
		more = resp.More
	}
	return strings.Join(texts, " ")
}

// WaitEntries waits until ListEntries returns a text.
func WaitEntries(t *testing.T, a *node.Agent, want string) {
	t.Helper()
	harness.Eventually(t, func() error {
		if got := ListEntries(t, a); got != want {
			return fmt.Errorf("got the entries %q, want %q", got, want)
		}
		return nil
	})
}

// AskConsul sends a request to Consul's API, and returns the status and the body in one text.
func AskConsul(t *testing.T, a *node.Agent, request, body string) string {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	if !strings.HasPrefix(path, "/") {
		path = "/v1/" + path
	}
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+a.HTTPAddr().String()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Status[:4] + string(text)
}
