package history_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/history"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

var start = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func at(seconds float64) time.Time { return start.Add(time.Duration(seconds * float64(time.Second))) }

func member(name, addr string, tags map[string]string) *view.Member {
	return &view.Member{Name: name, Addr: netip.MustParseAddr(addr), Port: 7946, Tags: tags}
}

func change(kind event.Type, m *view.Member) *event.Member {
	return &event.Member{Kind: kind, Members: []*view.Member{m}}
}

// words formats a history, one entry a line.
func words(tr *history.History, name string) string {
	entries := tr.Of(start, name).Entries
	var lines []string
	for _, e := range entries {
		line := fmt.Sprintf("%g %s %s", e.Time.Sub(start).Seconds(), e.Kind, e.Text)
		if e.LTime > 0 {
			line += fmt.Sprintf(" @%d", e.LTime)
		}
		if e.Count > 1 {
			line += fmt.Sprintf(" x%d until %g", e.Count, e.Last.Sub(start).Seconds())
		}
		lines = append(lines, strings.TrimSpace(line))
	}
	return strings.Join(lines, "\n")
}

func TestStoryOfAMember(t *testing.T) {
	t.Parallel()
	tr := history.New("me", start)
	web := member("web", "10.0.0.1", map[string]string{"role": "web", "v": "1"})
	tr.Intent(at(0), "web", history.JoinIntent, 4, "") // unknown so far
	tr.Event(at(1), change(event.TypeMemberJoin, web))
	tr.Intent(at(1), "web", history.JoinIntent, 5, "")
	tr.Intent(at(2), "web", history.JoinIntent, 5, "")
	for i := range 3 {
		tr.Add(at(10+float64(i)), "web", history.ProbeFailed, "no answer to UDP probe")
	}
	tr.Add(at(13), "web", history.Suspect, "no answer to any probe")
	tr.Add(at(17), "web", history.DeclaredFailed, "confirmed by other members: 2")
	tr.Event(at(17), change(event.TypeMemberFailed, web))
	web = member("web", "10.0.0.2", map[string]string{"v": "2", "new": ""})
	tr.Event(at(29.5), change(event.TypeMemberJoin, web))
	tr.Event(at(30), change(event.TypeMemberFailed, web))
	tr.Event(at(31), change(event.TypeMemberJoin, web))
	tr.Event(at(32), change(event.TypeMemberUpdate, member("web", "10.0.0.2", nil)))
	tr.Intent(at(33), "web", history.LeaveIntent, 9, "")
	tr.Event(at(33), change(event.TypeMemberLeave, web))
	tr.Event(at(99), change(event.TypeMemberReap, web))
	want := `1 join 10.0.0.1:7946
1 join-intent  @5
10 probe-failed no answer to UDP probe x3 until 12
13 suspect no answer to any probe
17 declared-failed confirmed by other members: 2
17 failed this agent declared it failed
29.5 join back after it was failed for 12.5s; address 10.0.0.2:7946, was 10.0.0.1:7946; tag new=""; tag role deleted, was "web"; tag v="2", was "1"
30 failed other members declared it failed
31 join back after it was failed for 1s; 10.0.0.2:7946
32 update tag new deleted, was ""; tag v deleted, was "2"
33 leave-intent  @9
33 leave
99 reap forgotten by this agent`
	if got := words(tr, "web"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if r := tr.Of(at(100), "web"); r.Flaps != 2 || !r.Began.Equal(start) || !r.Now.Equal(at(100)) {
		t.Errorf("got %d flaps since %v at %v", r.Flaps, r.Began, r.Now)
	}
	if words(tr, "nobody") != "" {
		t.Error("a stranger has a story")
	}
}

func TestBounds(t *testing.T) {
	t.Parallel()
	tr := history.New("me", start)
	tr.Add(at(0), "me", history.Refuted, "")
	for i := range 3 * history.PerMember {
		tr.Add(at(float64(i)), "x", history.ProbeFailed, fmt.Sprint(i))
	}
	entries := tr.Of(start, "x").Entries
	if len(entries) != history.PerMember || entries[0].Text != fmt.Sprint(2*history.PerMember) {
		t.Errorf("%d entries: %+v", len(entries), entries[0])
	}
	tr.Add(at(1000), "y", history.ProbeFailed, strings.Repeat("ä", 1000))
	if entries := tr.Of(start, "y").Entries; len(entries[0].Text) > 200 {
		t.Errorf("a text of %d bytes", len(entries[0].Text))
	}
	for i := range history.MaxMembers {
		tr.Add(at(2000+float64(i)), fmt.Sprint("n", i), history.Join, "")
	}
	if words(tr, "x") != "" || words(tr, "n4000") == "" || words(tr, "me") == "" {
		t.Error("the wrong member was forgotten")
	}
}

// Changes of status are kept while a fault repeats for hours.
func TestWhatRecursIsCounted(t *testing.T) {
	t.Parallel()
	tr := history.New("me", start)
	tr.Add(at(0), "x", history.Join, "")
	for i := range 1000 {
		tr.Add(at(float64(2*i)), "x", history.ProbeFailed, "")
		tr.Add(at(float64(2*i+1)), "x", history.TCPOnly, "")
	}
	tr.Add(at(3000), "x", history.Failed, "")
	tr.Add(at(3001), "x", history.ProbeFailed, "")
	want := "0 join\n0 probe-failed  x1000 until 1998\n1 tcp-only  x1000 until 1999\n3000 failed\n3001 probe-failed"
	if got := words(tr, "x"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	for i := range 1000 {
		tr.Add(at(float64(4000+i)), "x", history.ExchangeFailed, fmt.Sprint(i))
	}
	if got := words(tr, "x"); !strings.HasPrefix(got, "0 join\n3000 failed\n") || strings.Count(got, "\n") != history.PerMember-1 {
		t.Errorf("got\n%s", got)
	}
}

func TestChanges(t *testing.T) {
	t.Parallel()
	tr := history.New("me", start)
	for i, name := range []string{"old", "a", "b"} {
		tr.Event(at(float64(i)), change(event.TypeMemberJoin, member(name, "10.0.0.1", nil)))
	}
	tr.Event(at(4), change(event.TypeMemberFailed, member("a", "10.0.0.1", nil)))
	tr.Add(at(5), "b", history.ProbeFailed, "no answer to UDP probe")
	list := func(limit int) (out []string) {
		for _, c := range tr.Changes(at(0.5), limit) {
			out = append(out, c.Node+" "+c.Kind)
		}
		return out
	}
	if got, want := fmt.Sprint(list(10), list(1)), "[a join b join a failed] [a failed]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
