package decide

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

// A member is written as NAME, with "!" if it does not serve, "+" for a further service, "*" for a
// passing check, "-" if it has no handler, "?" if it is skipped, and ":GROUP".
func TestArrange(t *testing.T) {
	t.Parallel()
	const twelve = "a b c d e f g h i j k l"
	for _, c := range []struct {
		options       api.RolloutOptions
		members, want string
	}{
		{api.RolloutOptions{}, twelve, "a|bc|defghijkl, limit 3"},
		{api.RolloutOptions{}, "a", "a, limit 1"},
		{api.RolloutOptions{}, "a b c", "a|bc, limit 1"},
		{api.RolloutOptions{Waves: "2, 5", MaxUnavailable: "50"}, twelve, "ab|cde|fghijkl, limit 12"},
		{api.RolloutOptions{Waves: "10%,20", MaxUnavailable: "30%"}, twelve, "ab|cdefghijkl, limit 3"},
		{api.RolloutOptions{}, "a b? c", "b|a|c, limit 1"},
		{api.RolloutOptions{}, "a! b c d!", "b|adc, limit 1"},
		{api.RolloutOptions{}, "a b! c!", "b|ca, limit 1"},
		{api.RolloutOptions{}, "a- b c", "b|ca, limit 1"},
		{api.RolloutOptions{}, "a- b- c-", "a|bc, limit 1"},
		{api.RolloutOptions{}, "a* b!*** c** d**", "c|bad, limit 1"},
		{api.RolloutOptions{}, "a b+ c", "b|ac, limit 1"},
		{api.RolloutOptions{By: "zone"}, "a:y b:x c:y d:x e:x f", "f|b|de|ac, limit 1"},

		{api.RolloutOptions{Waves: "5,25%"}, twelve, "wave 1 has 5 and wave 2 has 3"},
		{api.RolloutOptions{Waves: "2,2"}, twelve, "do not grow"},
		{api.RolloutOptions{Waves: "100%,20"}, twelve, "do not grow"},
		{api.RolloutOptions{Waves: "1,,3"}, twelve, "invalid waves"},
		{api.RolloutOptions{Waves: "101%"}, twelve, "invalid waves"},
		{api.RolloutOptions{MaxUnavailable: "0"}, twelve, "invalid max-unavailable"},
		{api.RolloutOptions{OnFailure: "ignore"}, twelve, "invalid on-failure"},
		{api.RolloutOptions{PauseAfter: 4}, twelve, "the last one is 3"},
		{api.RolloutOptions{MaxErrors: "5"}, twelve, "invalid max-errors"},
		{api.RolloutOptions{MaxErrors: "100.1%"}, twelve, "invalid max-errors"},
		{api.RolloutOptions{MaxErrors: "NaN%"}, twelve, "invalid max-errors"},
		{api.RolloutOptions{Timeout: -1}, twelve, "invalid timeout"},
		{api.RolloutOptions{NoDrain: true, Drain: new(api.Duration(1))}, twelve, "exclude each other"},
		{api.RolloutOptions{By: "zone"}, twelve, `no selected member has the tag "zone"`},
		{api.RolloutOptions{}, "a? b?", "no selected member can take part: a is down, b is down"},
	} {
		var selected []Selected
		for text := range strings.FieldsSeq(c.members) {
			_, group, _ := strings.Cut(text, ":")
			m := Selected{Name: text[:1], Group: group, Serves: count(!strings.Contains(text, "!")) + strings.Count(text, "+"), Passing: strings.Count(text, "*"), Idle: strings.Contains(text, "-")}
			if strings.Contains(text, "?") {
				m.Skip = "is down"
			}
			selected = append(selected, m)
		}
		c.options.Service = "web"
		if got, err := arranged(c.options, selected); got != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v with %s: got %q, %v; want %q", c.options, c.members, got, err, c.want)
		}
	}
}

func arranged(o api.RolloutOptions, selected []Selected) (string, error) {
	o, err := o.Complete()
	if err != nil {
		return "", err
	}
	p, err := Arrange(o, selected)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	for i, m := range p.Members {
		if i > 0 && m.Wave != p.Members[i-1].Wave {
			b.WriteString("|")
		}
		b.WriteString(m.Name)
	}
	return fmt.Sprintf("%s, limit %d", b.String(), p.Limit), nil
}
