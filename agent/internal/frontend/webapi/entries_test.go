package webapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
)

// versioned is a backend whose keys have the version 7, apart from the deleted key "gone". Another
// client changes the key "raced" just before each write.
type versioned struct {
	backend
	written bool
}

func (b *versioned) open(access.Caller) Backend { return b }

func (*versioned) KVHistory(_ context.Context, req api.KVHistoryRequest) (api.KVHistoryResponse, error) {
	return api.KVHistoryResponse{Entries: []api.Entry{{Version: 7, Deleted: req.Key == "gone"}, {Version: 6}}}, nil
}

func (b *versioned) KVWrite(_ context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	w := req.Writes[0]
	have := map[string]uint64{"a": 7, "/a": 7, "raced": 8}[w.Key]
	switch {
	case w.If != nil && !b.members.Load().Confidence.Synced && !req.LocalConditions:
		return api.KVWriteResponse{}, context.DeadlineExceeded
	case w.If != nil && *w.If != have:
		return api.KVWriteResponse{}, &kv.VersionError{Key: w.Key, Want: kv.Version(*w.If), Have: kv.Version(have)}
	}
	b.written = true
	return api.KVWriteResponse{}, nil
}

func TestWriteWithAVersion(t *testing.T) {
	t.Parallel()
	const joined, alone = true, false
	for _, tc := range []struct {
		joined bool
		path   string
		code   int
	}{
		{joined, "put?key=a", 200},
		{joined, "put?key=a&if=7", 200},
		{joined, "put?key=a&if=6", 409},
		{joined, "put?key=a&if=0", 409},
		{joined, "put?key=a&if=", 400},
		{joined, "put?key=a&if=-1", 400},
		{joined, "put?key=/new&if=0", 400},
		{joined, "put?key=/a&if=7", 200},
		{joined, "delete?key=a", 200},
		{joined, "delete?key=a&if=7", 200},
		{joined, "delete?key=a&if=6", 409},
		{alone, "put?key=a&if=7", 200},
		{alone, "put?key=a&if=6", 409},
		{alone, "put?key=gone&if=0", 200},
		{alone, "put?key=gone&if=7", 409},
		{alone, "delete?key=a&if=6", 409},
		{alone, "put?key=raced&if=7", 409},
		{alone, "delete?key=raced&if=7", 409},
	} {
		b := &versioned{backend: fixture()}
		if tc.joined {
			b.members.SetAssessor(synced{})
		}
		b.members.Publish([]*view.Member{testMember("n1", view.StatusAlive)})
		w := httptest.NewRecorder()
		New(b.open).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, Prefix+"entries/"+tc.path, http.NoBody))
		if w.Code != tc.code || b.written != (tc.code == http.StatusOK) {
			t.Errorf("%s, joined %t: got %d %s, written %t; want %d", tc.path, tc.joined, w.Code, w.Body, b.written, tc.code)
		}
	}
}
