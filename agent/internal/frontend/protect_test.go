package frontend_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestNoProtocolChangesAProtectedKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	const key, put = "mine/release", "/v1/gossip/entries/put?key=mine/release"
	if r := f.http(f.writer, "POST", put+"&protect", "v1"); r.refused || r.failure != "" {
		t.Fatal(r)
	}
	c := f.dial(f.writer)
	before, err := c.KVList(t.Context(), "mine/", true)
	f.check(err)

	for _, request := range []string{
		"PUT /v1/kv/" + key, "DELETE /v1/kv/" + key, "DELETE /v1/kv/mine/?recurse", "DELETE /v1/kv/?recurse",
		"POST " + put, "POST " + put + "&force=false", "POST /v1/gossip/entries/delete?key=" + key,
	} {
		method, path, _ := strings.Cut(request, " ")
		if r := f.http(f.writer, method, path, "v2"); !strings.HasPrefix(r.failure, "409") || !strings.Contains(r.failure, "gossip rollout start") {
			t.Errorf("%s: got %+v, want 409 with the command", request, r)
		}
	}
	if _, err := c.KVWrite(t.Context(), api.KVWrite{Key: "mine/first"}, api.KVWrite{Key: key}); !errors.Is(err, api.ErrProtected) {
		t.Errorf("a write with another key: got %v, want %v", err, api.ErrProtected)
	}
	if _, err := c.KVWrite(t.Context(), api.KVWrite{Key: "_protect/" + key, Delete: true}); err == nil {
		t.Error("a client has deleted the entry of the mark")
	}
	if r := f.http(f.writer, "POST", put+"&force", "v2"); !r.refused {
		t.Errorf("force with the level write: got %+v, want a refusal", r)
	}
	if r := f.http(f.writer, "PUT", "/v1/kv/"+key, "v1"); strings.TrimSpace(r.text) != "true" {
		t.Errorf("the same value: got %+v, want true", r)
	}
	after, err := c.KVList(t.Context(), "mine/", true)
	if err != nil || !slices.EqualFunc(before, after, func(a, b api.Entry) bool { return a.Version == b.Version }) {
		t.Errorf("got %v, %v, want %v", after, err, before)
	}
	if r := f.http("", "POST", put+"&force", "v2"); !strings.Contains(r.text, "overridden the protection") {
		t.Errorf("force: got %+v, want a warning", r)
	}
}
