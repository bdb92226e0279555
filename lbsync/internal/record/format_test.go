package record_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/record"
)

func TestNewerFormat(t *testing.T) {
	t.Parallel()
	for _, name := range strings.Fields("service-web target-nginx-a fallback-nginx-a overrides node view adapter-haproxy-a future") {
		const newer = `{"format": 2, "instances": 7, "written": {}}`
		dir := t.TempDir()
		path, damaged := lbtest.Write(t, dir, name+".json", newer), lbtest.Write(t, dir, "a.json", "{")
		_, opened := record.Open(dir)
		_, peeked := record.Peek(dir).Load(name, new(json.RawMessage))
		for _, err := range []error{opened, peeked} {
			if !errors.As(err, new(*format.NewerError)) || !strings.Contains(err.Error(), path) {
				t.Errorf("%s: got %v, want a refusal with the path", name, err)
			}
		}
		for path, want := range map[string]string{path: newer, damaged: "{"} {
			if got, err := os.ReadFile(path); string(got) != want {
				t.Errorf("%s was changed: %q, %v", path, got, err)
			}
		}
	}
}

// Readers ignore unknown fields of structs, but not further elements of lists and maps.
func TestFormatMarker(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	store, err := record.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	for want, v := range map[string]any{
		`{"format":1}`:              record.Applied{},
		`{"format":1,"loaded":"x"}`: &record.Applied{Loaded: "x"},
		`["YQ=="]`:                  [][]byte{[]byte("a")},
		`{"format":{}}`:             map[string]struct{}{"format": {}}, // a member of this name
	} {
		saved := store.Save("r", v)
		_, loaded := store.Load("r", new(any))
		data, _ := os.ReadFile(filepath.Join(dir, "r.json"))
		if got := strings.Join(strings.Fields(string(data)), ""); got != want || saved != nil || loaded != nil {
			t.Errorf("got %s, %v, %v; want %s", got, saved, loaded, want)
		}
	}
}
