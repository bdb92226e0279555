package webapi

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

type backend struct {
	Backend
	members *view.Store
	events  *event.Log
}

func (backend) Why(_ context.Context, req api.WhyRequest) (api.WhyResponse, error) {
	if req.Node == "" {
		return api.WhyResponse{}, errors.New("name a node")
	}
	return api.WhyResponse{Note: req.Node}, nil
}

func (backend) FollowEvent(
	_ context.Context, req api.EventReceiptsRequest, report func(api.EventReceipt),
) (api.EventReceiptsResponse, error) {
	report(api.EventReceipt{Node: "n1", Status: api.ReceiptOK})
	return api.EventReceiptsResponse{OK: req.Name == "deploy" && string(req.Payload) == "v 2" && req.Wait == 3*time.Second}, nil
}

func (backend) KVWrite(_ context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	resp := api.KVWriteResponse{Entries: []api.Entry{{Key: req.Writes[0].Key}}}
	if req.Writes[0].Key == "unsaved" {
		resp.Unsaved = "disk full"
	}
	return resp, nil
}

type synced struct{}

func (synced) Assess([]*view.Member) view.Assessment {
	return view.Assessment{Confidence: view.Confidence{Confidence: api.Confidence{Synced: true}}}
}

func fixture() backend { return backend{members: view.NewStore("n1"), events: event.NewLog(10)} }

func (b backend) open(access.Caller) Backend        { return b }
func (b backend) View() (*view.Store, error)        { return b.members, nil }
func (b backend) Subscribe() (*event.Cursor, error) { return b.events.Subscribe(), nil }

func (backend) SeeServices(...string) error { return nil }

func (backend) SeeAnyService() error { return nil }

func (backend) Recent(since time.Time, limit int) ([]history.Change, error) {
	return history.New("n1", time.Now()).Changes(since, limit), nil
}

func (backend) KVWatchKeys(ctx context.Context, _ api.KVWatchRequest) (api.KVWatchResponse, error) {
	<-ctx.Done()
	return api.KVWatchResponse{}, nil
}

func testMember(name string, status view.Status) *view.Member {
	return &view.Member{Name: name, Addr: netip.MustParseAddr("10.0.0.1"), Port: 1, Status: status, Tags: map[string]string{"role": "web"}}
}

func TestRequests(t *testing.T) {
	t.Parallel()
	cfg := fixture()
	one := testMember("n1", view.StatusAlive)
	one.Tags["svc:api"] = "81"
	cfg.members.SetAssessor(synced{})
	cfg.members.Publish([]*view.Member{one})
	s := New(cfg.open)
	for _, tc := range []struct {
		method, path string
		code         int
		want         string
		level        access.Level
	}{
		{"GET", "view", 200, `"name":"n1","addr":"10.0.0.1:1","status":"alive"`, access.Read},
		{"GET", "why/%3C%2Fb%3E", 200, `"note":"\u003c/b\u003e"`, access.Read},
		{"GET", "why", 400, "name a node", access.Read},
		{"POST", "event?name=deploy&payload=v+2&wait=3", 200, `"ok":true`, access.Operate},
		{"GET", "targets?service=web", 200, "[]", access.Read}, // without a port
		{"GET", "targets?service=api", 200, `"targets":["10.0.0.1:81"],"labels":{"__meta_gossip_member_role":"web","__meta_gossip_member_svc_api":"81"`, access.Read},
		{"GET", "targets?service=web&service=api", 200, `"targets":["10.0.0.1:81"]`, access.Read},
		{"GET", "targets?service=API", 200, `"__meta_gossip_service":"api"`, access.Read},
		{"GET", "targets?service=api&service=", 400, "?service=NAME", access.Read},
		{"GET", "targets", 400, "?service=NAME", access.Read},
		{"GET", "recent", 200, "[]", access.Read},
		{"GET", "event", 405, "not allowed", access.Operate},
		{"GET", "other", 404, "", access.Read},
		{"GET", "rollouts/status?wait=soon", 400, "invalid wait", access.Read},
		{"POST", "rollouts/start", 400, "invalid request", access.Write},
		{"GET", "rollouts/abort", 405, "not allowed", access.Write},
		{"GET", "why?node=a//b", 200, `"note":"a//b"`, access.Read},
		{"POST", "entries/put?key=a//b&flags=7", 200, `"key":"a//b"`, access.Write},
		{"POST", "entries/put?key=a&flags=x", 400, "invalid flags", access.Write},
		{"POST", "entries/delete?key=unsaved", 500, "cannot save it on its disk: disk full", access.Write},
		{"GET", "entries/delete?key=a", 405, "not allowed", access.Write},
		{"POST", "level/operate", 200, "{}", access.Operate},
		{"GET", "level/write", 200, "{}", access.Write},
	} {
		r := httptest.NewRequestWithContext(t.Context(), tc.method, Prefix+tc.path, http.NoBody)
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if w.Code != tc.code || !strings.Contains(w.Body.String(), tc.want) || s.Level(r) != tc.level {
			t.Errorf("%s %s: got %d %s, level %v; want %d with %q, level %v", tc.method, tc.path, w.Code, w.Body, s.Level(r), tc.code, tc.want, tc.level)
		}
	}
}

func TestReceiptsAsTheyArrive(t *testing.T) {
	t.Parallel()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, Prefix+"event", strings.NewReader("name=deploy&payload=v+2&wait=3"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept", "text/event-stream")
	w := httptest.NewRecorder()
	New(fixture().open).ServeHTTP(w, r)
	first, second, _ := strings.Cut(w.Body.String(), "\n\n")
	if !strings.HasPrefix(first, "event: receipt\ndata: {\"name\":\"n1\",\"status\":\"ok\"") || !strings.HasPrefix(second, "event: result\n") {
		t.Errorf("got %s, want a receipt and the result", w.Body)
	}
}

func change(old, next *view.Snapshot) View {
	t := newTraffic(old, nil)
	t.advance(next)
	return t.takeChange(allInstances)
}

// A mark, such as for a flapping member, is a change, too.
func TestMarks(t *testing.T) {
	t.Parallel()
	members := []*view.Member{testMember("n1", view.StatusAlive), testMember("n2", view.StatusAlive)}
	marks := view.NewMarks(map[string]view.Mark{"n2": {Suppressed: true}})
	got := change(&view.Snapshot{Members: members}, &view.Snapshot{Members: members, Marks: marks})
	if len(got.Members) != 1 || got.Members[0].Name != "n2" || !got.Members[0].Flapping {
		t.Errorf("got %+v, want n2 as flapping", got.Members)
	}
}

func TestBackupChangesWithItsPrimary(t *testing.T) {
	t.Parallel()
	primary, backup := testMember("n1", view.StatusAlive), testMember("n2", view.StatusAlive)
	primary.Tags, backup.Tags = map[string]string{"svc:web": "80"}, map[string]string{"svc:web": "80,p=1"}
	got := change(&view.Snapshot{Members: []*view.Member{primary, backup}}, &view.Snapshot{Members: []*view.Member{backup}})
	if len(got.Members) != 1 || got.Members[0].Services[0].Traffic != "active" {
		t.Errorf("got %+v, want n2 as active", got.Members)
	}
}

// A client gets all members, then only what changes.
func TestStream(t *testing.T) {
	t.Parallel()
	cfg := fixture()
	one, two := testMember("n1", view.StatusAlive), testMember("n2", view.StatusAlive)
	cfg.members.Publish([]*view.Member{one, two})
	server := httptest.NewServer(New(cfg.open))
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, server.URL+Prefix+"events", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	lines := bufio.NewScanner(resp.Body)
	next := func(kind string) string {
		t.Helper()
		for got := ""; lines.Scan(); {
			if text, ok := strings.CutPrefix(lines.Text(), "event: "); ok {
				got = text
			}
			if text, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				if got != kind {
					t.Fatalf("got %s %s, want %s", got, text, kind)
				}
				return text
			}
		}
		t.Fatalf("the stream ended: %v", lines.Err())
		return ""
	}
	var v View
	if err := json.Unmarshal([]byte(next("view")), &v); err != nil || len(v.Members) != 2 || v.Node != "n1" {
		t.Fatalf("first message: got %+v, %v, want two members", v, err)
	}
	cfg.members.Publish([]*view.Member{one, testMember("n3", view.StatusFailed)})
	v = View{}
	if err := json.Unmarshal([]byte(next("change")), &v); err != nil || len(v.Members) != 1 || v.Members[0].Status != "failed" || len(v.Removed) != 1 {
		t.Errorf("change: got %+v, %v, want n3 new and n2 removed", v, err)
	}
	// The other sources subscribe at about the same time as the first one. Repeat until one of the events arrives.
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		for tick := time.NewTicker(10 * time.Millisecond); ; {
			select {
			case <-tick.C:
				cfg.events.Append(&event.User{Name: "deploy", Payload: []byte("v\n2")})
			case <-stop:
				return
			}
		}
	}()
	if got := next("event"); !strings.Contains(got, `"name":"deploy","ltime":0,"text":"v\n2"`) {
		t.Errorf("user event: got %s", got)
	}
}
