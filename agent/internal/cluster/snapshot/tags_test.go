package snapshot

import (
	"maps"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/internal/event"
)

// tagged returns an event for one member with tags.
func tagged(kind event.Type, name string, tags map[string]string) *event.Member {
	e := members(kind, name)
	e.Members[0].Tags = tags
	return e
}

func TestLastTagsSurviveARestart(t *testing.T) {
	t.Parallel()
	web, db := map[string]string{"role": "web"}, map[string]string{"role": "d\tb\n"}
	const name = "web\t1"
	joined := tagged(join, name, web)
	for situation, tt := range map[string]struct {
		events []event.Event
		want   map[string]string
		lines  int // with tags
	}{
		"a join":        {[]event.Event{joined}, web, 1},
		"the same tags": {[]event.Event{joined, joined}, web, 1},
		"an update":     {[]event.Event{joined, tagged(event.TypeMemberUpdate, name, db)}, db, 2},
		"their removal": {[]event.Event{joined, members(event.TypeMemberUpdate, name)}, nil, 2},
		"a failure":     {[]event.Event{joined, members(failed, name)}, web, 1},
		"a reap":        {[]event.Event{joined, members(leave, name), members(event.TypeMemberReap, name)}, nil, 1},
		"a stray reap":  {[]event.Event{joined, members(event.TypeMemberReap, name)}, web, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := open(t, newDisk(), false)
			b.step(1, tt.events...)
			b.closes()
			if got := strings.Count(b.disk.text(path), tagsPrefix); got != tt.lines {
				t.Errorf("%s: %d lines have tags, want %d", situation, got, tt.lines)
			}

			prev, err := replayDisk(b.disk)
			got := prev.TagsOf(name)
			if err != nil || !maps.Equal(got, tt.want) || (prev.Tags == nil) != (tt.want == nil) {
				t.Errorf("%s: got %v, %v; want %v", situation, prev.Tags, err, tt.want)
			}
		})
	}
}

func TestDamagedTagsAreUnknown(t *testing.T) {
	t.Parallel()
	text := tagsLine("a", `{"role":"web","port":80}`) + tagsPrefix + "{}\n" + "# other\tcomment\n"
	prev, _, err := Read(strings.NewReader(text), false, nil)
	if err != nil || prev.TagsOf("a") != nil || len(prev.Tags) != 1 {
		t.Errorf("got %v from %q, %v", prev.TagsOf("a"), prev.Tags, err)
	}
}
