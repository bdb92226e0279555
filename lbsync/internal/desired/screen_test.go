package desired_test

import (
	"reflect"
	"regexp"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/desired"
)

func TestUnsafeTagsAreLeftOut(t *testing.T) {
	t.Parallel()
	res := desired.Evaluate(desired.Spec{Name: "web", Published: "web"}, []api.Member{
		member("a", "10.0.0.1", "alive", "svc:web=80", "zone=eu-1", "note=x; y", "evil=a\nserver x", "brace={", "quote=\"")})
	want := map[string]string{"svc:web": "80", "zone": "eu-1"}
	if got := res.Servers[0].Tags; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Names and tags go into configuration files, so each byte outside the documented sets is refused.
func TestAllowedCharacters(t *testing.T) {
	t.Parallel()
	inName := regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.:-]*$`)
	inText := regexp.MustCompile(`^[A-Za-z0-9_.:/+=,@%-]*$`)
	for c := range 256 {
		text := string([]byte{byte(c)})
		for _, name := range []string{text + "a", "a" + text} {
			res := desired.Evaluate(webSpec, []api.Member{member(name, "10.0.0.1", "alive", "svc:web=80")})
			if accepted := len(res.Servers) == 1; accepted != inName.MatchString(name) {
				t.Errorf("the name %q: accepted is %t", name, accepted)
			}
		}

		texts := map[string]string{"key" + text: "value", "key": text}
		i := web("web:80")
		i.Tags, i.Meta = []string{text}, texts
		m := offering(member("a", "10.0.0.1", "alive"), i)
		m.Tags = texts

		want := 0
		if inText.MatchString(text) {
			want = 1
		}
		s, _ := desired.Evaluate(webSpec, []api.Member{m}).Server("a")
		if len(s.ServiceTags) != want || len(s.Tags) != 2*want || len(s.Meta) != 2*want {
			t.Errorf("%q: got %q, %q and %q", text, s.ServiceTags, s.Tags, s.Meta)
		}
	}
}
