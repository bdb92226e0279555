package history_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/history"
)

func TestAnswerInBothFormats(t *testing.T) {
	t.Parallel()
	now := time.Unix(1<<30, 0).UTC()
	for _, name := range []string{"web-1", "東京", "\x01odd"} {
		h := history.New("self", now)
		for i := range history.PerMember {
			h.Add(now.Add(time.Duration(i)), name, history.Update, strings.Repeat("x", 2*i))
		}
		longest := 0
		ask := func(request []byte) ([]byte, error) {
			b, err := h.Answer(now, request, 1100)
			longest = max(longest, len(b))
			return b, err
		}
		want := h.Of(now, name)
		if got, err := history.FetchPages(name, ask); err != nil || longest > 1100 || !reflect.DeepEqual(got, want) {
			t.Errorf("%q in pages of up to %d bytes: %+v, %v", name, longest, got, err)
		}
		if got, err := history.Fetch(name, ask); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v", name, got, err)
		}
	}
}

func TestFetchFromFirstRelease(t *testing.T) {
	t.Parallel()
	old := func([]byte) ([]byte, error) { return []byte(`{"t":9,"b":1,"f":2,"e":[{"t":5,"k":"join"}]}`), nil }
	if _, err := history.Fetch("a", old); !errors.Is(err, history.ErrFormat) {
		t.Errorf("a page as a record: %v", err)
	}
	at := time.Unix(0, 5).UTC()
	want := []api.WhyEntry{{Time: at, Kind: history.Join, Count: 1, Last: at}}
	if r, err := history.FetchPages("a", old); err != nil || r.Flaps != 2 || !reflect.DeepEqual(r.Entries, want) {
		t.Errorf("got %+v, %v", r, err)
	}
	unknown := func([]byte) ([]byte, error) { return []byte(`{}`), nil }
	if _, err := history.FetchPages("a", unknown); !errors.Is(err, history.ErrFormat) {
		t.Errorf("an unknown format: %v", err)
	}
}

func FuzzMessages(f *testing.F) {
	now := time.Unix(1<<30, 0).UTC()
	h := history.New("self", now)
	h.Add(now, "web-1", history.Update, "text")
	_, _ = history.FetchPages("web-1", func(request []byte) ([]byte, error) {
		answer, err := h.Answer(now, request, 1100)
		f.Add(request)
		f.Add(answer)
		return answer, err
	})
	f.Fuzz(func(t *testing.T, raw []byte) {
		_, _ = h.Answer(now, raw, 1100)
		asked := 0
		ask := func([]byte) ([]byte, error) {
			if asked++; asked > 10*history.PerMember {
				t.Fatal("the requests never end")
			}
			return raw, nil
		}
		_, _ = history.Fetch("web-1", ask)
		_, _ = history.FetchPages("web-1", ask)
	})
}
