package decide

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// maxDuration limits the times in the options.
const maxDuration = 24 * time.Hour

// Complete checks the options of a request, and fills in the defaults.
func Complete(o api.RolloutOptions) (api.RolloutOptions, error) {
	o.Waves = cmp.Or(o.Waves, api.DefaultRolloutWaves)
	o.MaxUnavailable = cmp.Or(o.MaxUnavailable, api.DefaultRolloutMaxUnavailable)
	o.OnFailure = cmp.Or(o.OnFailure, api.OnFailureRollback)
	o.Timeout = cmp.Or(o.Timeout, api.Duration(api.DefaultRolloutTimeout))
	o.Watch = cmp.Or(o.Watch, new(api.Duration(api.DefaultRolloutWatch)))
	if o.Drain == nil && !o.NoDrain {
		o.Drain = new(api.Duration(api.DefaultRolloutDrain))
	}
	switch {
	case o.Service == "" && len(o.ServiceTags) > 0:
		return o, errors.New("tags of a service require the name of the service")
	case o.Service == "" && len(o.Tags) == 0 && len(o.Members) == 0:
		return o, errors.New("no member is selected: name a service, tags or members")
	case o.OnFailure != api.OnFailureRollback && o.OnFailure != api.OnFailurePause:
		return o, fmt.Errorf("invalid on-failure %q: use rollback or pause", o.OnFailure)
	case o.NoDrain && duration(o.Drain) != 0:
		return o, errors.New("drain and no-drain exclude each other")
	}
	for i, d := range []time.Duration{duration(o.Watch), duration(o.Drain), time.Duration(o.Timeout)} {
		if d < 0 || d > maxDuration {
			return o, fmt.Errorf("invalid %s %v: use a time between 0s and 24h", []string{"watch", "drain", "timeout"}[i], d)
		}
	}
	if _, err := parseAmount(o.MaxUnavailable); err != nil {
		return o, fmt.Errorf("invalid max-unavailable: %w", err)
	}
	_, err := parseWaves(o.Waves)
	return o, err
}

// amount is a number or a percentage of members.
type amount struct {
	n       int
	percent bool
}

func parseAmount(text string) (amount, error) {
	digits, percent := strings.CutSuffix(strings.TrimSpace(text), "%")
	n, err := strconv.Atoi(digits)
	if err != nil || n < 1 || percent && n > 100 {
		return amount{}, fmt.Errorf("%q is neither a number from 1 nor a percentage from 1%% to 100%%", text)
	}
	return amount{n, percent}, nil
}

// of returns the number of members, at least one. A percentage is rounded up with round 99, and down with 0.
func (a amount) of(total, round int) int {
	if a.percent {
		return max(1, (a.n*total+round)/100)
	}
	return min(a.n, total)
}

func parseWaves(text string) (waves []amount, err error) {
	last := map[bool]int{}
	for part := range strings.SplitSeq(text, ",") {
		a, err := parseAmount(part)
		if err != nil {
			return nil, fmt.Errorf("invalid waves: %w", err)
		}
		if a.n <= last[a.percent] || last[true] == 100 {
			return nil, fmt.Errorf("the waves %q do not grow; each includes those before it, as in %s", text, api.DefaultRolloutWaves)
		}
		last[a.percent], waves = a.n, append(waves, a)
	}
	return waves, nil
}

// Selected is a member that the options select.
type Selected struct {
	Name    string
	Group   string // its value of the tag By
	Skip    string // why it cannot take part
	Down    bool   // see Planned
	Serving bool
	Notes   []string
}

// Arrange puts the members, sorted by name, into waves. The options must be complete.
func Arrange(o api.RolloutOptions, selected []Selected) (*Plan, error) {
	p := &Plan{Options: o}
	var members []Selected
	for _, m := range selected {
		if m.Skip != "" {
			p.Members = append(p.Members, Planned{Name: m.Name, Note: m.Skip, Down: m.Down})
		} else {
			members = append(members, m)
		}
	}
	if len(members) == 0 {
		var reasons []string
		for _, m := range p.Members {
			reasons = append(reasons, m.Name+" "+m.Note)
		}
		return nil, fmt.Errorf("no selected member can take part: %s", some(reasons))
	}
	if o.By != "" && !slices.ContainsFunc(members, func(m Selected) bool { return m.Group != "" }) {
		return nil, fmt.Errorf("no selected member has the tag %q", o.By)
	}
	ends, err := waveEnds(o.Waves, len(members))
	if err != nil {
		return nil, err
	}
	limit, err := parseAmount(o.MaxUnavailable)
	if err != nil {
		return nil, err
	}
	p.Limit = limit.of(len(members), 0)
	sortMembers(members)
	for i, m := range members {
		if i == 0 || slices.Contains(ends, i) || m.Group != members[i-1].Group {
			p.Waves++
		}
		p.Members = append(p.Members, Planned{Name: m.Name, Wave: p.Waves, Note: strings.Join(m.Notes, "; ")})
	}
	return p, nil
}

// waveEnds returns the number of members up to the end of each wave.
func waveEnds(text string, total int) ([]int, error) {
	waves, err := parseWaves(text)
	var ends []int
	for i, a := range waves {
		if ends = append(ends, a.of(total, 99)); i > 0 && ends[i] < ends[i-1] {
			return nil, fmt.Errorf("the waves %q do not grow: with %d members, wave %d has %d and wave %d has %d",
				text, total, i, ends[i-1], i+1, ends[i])
		}
	}
	return ends, err
}

// sortMembers puts a serving member first, because only that can show that a candidate is bad. Members
// that do not serve follow: a fix then reaches them before further capacity is taken away. The only
// member that serves comes last.
func sortMembers(members []Selected) {
	serving := 0
	for _, m := range members {
		serving += count(m.Serving)
	}
	slices.SortStableFunc(members, func(a, b Selected) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), count(a.Serving)-count(b.Serving))
	})
	if i := slices.IndexFunc(members, func(m Selected) bool { return m.Serving }); serving > 1 && members[i].Group == members[0].Group {
		canary := members[i]
		copy(members[1:], members[:i])
		members[0] = canary
	}
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// some joins the first items of a list.
func some(list []string) string {
	const shown = 5
	if len(list) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(list[:shown], ", "), len(list)-shown)
	}
	return strings.Join(list, ", ")
}
