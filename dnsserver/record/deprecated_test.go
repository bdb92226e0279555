package record

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestDiffAndPatch(t *testing.T) {
	t.Parallel()
	for want, now := range map[string][]Record{
		"[] [] [a b c]":       {"c", "a", "b"},
		"[b] [x y] [a x c y]": {"a", "c", "x", "y"},
		"[a c] [x] [x b]":     {"b", "x"},
		"[a b c] [] []":       nil,
	} {
		old := []Record{"a", "b", "c"}
		gone, added := Diff(old, now)
		if got := fmt.Sprint(raw(gone), raw(added), raw(Patch(old, gone, added))); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func raw(records []Record) (list []string) {
	for _, r := range records {
		list = append(list, string(r))
	}
	return list
}

func TestPackAll(t *testing.T) {
	t.Parallel()
	got := PackAll("a.", &zone.RRset{Type: zone.TypePTR, TTL: 5, Names: []string{"not qualified", "b."}})
	if fmt.Sprint(got) != "[a.\t5\tIN\tPTR\tb.]" {
		t.Errorf("got %v", got)
	}
}

func TestText(t *testing.T) {
	t.Parallel()
	if got, err := Text(strings.Repeat("\n", 255)); err != nil || got != strings.Repeat(`\010`, 255) {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := Text(strings.Repeat("a", 256)); err == nil {
		t.Error("256 octets are accepted")
	}
}
