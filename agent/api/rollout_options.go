package api

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxRolloutDuration limits the times in the options.
const maxRolloutDuration = 24 * time.Hour

// Complete checks the options of a request, and fills in the defaults.
func (o RolloutOptions) Complete() (RolloutOptions, error) {
	o.Waves = cmp.Or(o.Waves, DefaultRolloutWaves)
	o.MaxUnavailable = cmp.Or(o.MaxUnavailable, DefaultRolloutMaxUnavailable)
	o.OnFailure = cmp.Or(o.OnFailure, OnFailureRollback)
	o.Timeout = cmp.Or(o.Timeout, Duration(DefaultRolloutTimeout))
	o.Watch = cmp.Or(o.Watch, new(Duration(DefaultRolloutWatch)))
	if o.Drain == nil && !o.NoDrain {
		o.Drain = new(Duration(DefaultRolloutDrain))
	}
	return o, o.validate()
}

// validate returns the first mistake in options whose defaults are filled in.
func (o RolloutOptions) validate() error {
	var drain Duration
	if o.Drain != nil {
		drain = *o.Drain
	}

	switch {
	case o.Service == "" && len(o.ServiceTags) > 0:
		return errors.New("tags of a service require the name of the service")
	case o.Service == "" && len(o.Tags) == 0 && len(o.Members) == 0:
		return errors.New("no member is selected: name a service, tags or members")
	case o.OnFailure != OnFailureRollback && o.OnFailure != OnFailurePause:
		return fmt.Errorf("invalid on-failure %q: use rollback or pause", o.OnFailure)
	case o.NoDrain && drain != 0:
		return errors.New("drain and no-drain exclude each other")
	case o.PauseAfter < 0:
		return fmt.Errorf("invalid pause-after %d: use the number of a wave, from 1", o.PauseAfter)
	case o.MaxErrors != "" && o.Service == "":
		return errors.New("max-errors requires the name of the service")
	case o.Deploy && o.Service == "":
		return errors.New("a deploy requires the name of the service")
	case o.Restart && o.Repair, (o.Restart || o.Repair) && !o.Deploy:
		return errors.New("restart and repair exclude each other, and require a deploy")
	case slices.Contains(o.IgnoreChecks, ""):
		return errors.New("a check to ignore needs an ID or a name")
	}

	if _, err := o.ErrorShare(); err != nil {
		return err
	}

	durations := []struct {
		option string
		value  time.Duration
	}{
		{"watch", time.Duration(*o.Watch)},
		{"drain", time.Duration(drain)},
		{"timeout", time.Duration(o.Timeout)},
	}
	for _, d := range durations {
		if d.value < 0 || d.value > maxRolloutDuration {
			return fmt.Errorf("invalid %s %v: use a time between 0s and 24h", d.option, d.value)
		}
	}

	if _, err := parseAmount(o.MaxUnavailable); err != nil {
		return fmt.Errorf("invalid max-unavailable: %w", err)
	}
	_, err := parseWaves(o.Waves)
	return err
}

// ErrorShare returns MaxErrors as a number up to 1; 0 if it is not set.
func (o RolloutOptions) ErrorShare() (float64, error) {
	if o.MaxErrors == "" {
		return 0, nil
	}
	digits, percent := strings.CutSuffix(o.MaxErrors, "%")
	share, err := strconv.ParseFloat(digits, 64)
	inRange := share >= 0 && share <= 100
	if err != nil || !percent || !inRange {
		return 0, fmt.Errorf("invalid max-errors %q: use a percentage up to 100%%, such as 5%% or 0.5%%", o.MaxErrors)
	}
	return share / 100, nil
}

// AcceptsAllErrors reports whether MaxErrors is 100%.
func (o RolloutOptions) AcceptsAllErrors() bool {
	share, _ := o.ErrorShare() // 0 if it is invalid
	return share == 1
}

// Sizes applies complete options to a number of members. It returns how many are updated at the end
// of each wave, and how many may change at once.
func (o RolloutOptions) Sizes(total int) (waveEnds []int, maxUnavailable int, err error) {
	waves, err := parseWaves(o.Waves)
	if err != nil {
		return nil, 0, err
	}

	for i, a := range waves {
		waveEnds = append(waveEnds, a.of(total, roundUp))
		if i > 0 && waveEnds[i] < waveEnds[i-1] {
			return nil, 0, fmt.Errorf("the waves %q do not grow: with %d members, wave %d has %d and wave %d has %d",
				o.Waves, total, i, waveEnds[i-1], i+1, waveEnds[i])
		}
	}

	limit, err := parseAmount(o.MaxUnavailable)
	return waveEnds, limit.of(total, roundDown), err
}

// amount is a number or a percentage of members.
type amount struct {
	n       int
	percent bool
}

func parseAmount(text string) (amount, error) {
	digits, percent := strings.CutSuffix(strings.TrimSpace(text), "%")
	n, err := strconv.Atoi(digits)
	if err != nil || n < 1 || (percent && n > 100) {
		return amount{}, fmt.Errorf("%q is neither a number from 1 nor a percentage from 1%% to 100%%", text)
	}
	return amount{n, percent}, nil
}

// Ways to round a percentage of members: amount.of adds them before it divides by 100.
const (
	roundDown = 0
	roundUp   = 99
)

// of returns the amount as a number of members out of total. A percentage is rounded by roundUp or
// roundDown, and yields at least one member.
func (a amount) of(total, round int) int {
	if a.percent {
		return max(1, (a.n*total+round)/100)
	}
	return min(a.n, total)
}

// parseWaves parses a list such as "1,25%,100%". Each number must exceed the previous number, each
// percentage must exceed the previous percentage, and nothing may follow 100%. Numbers and
// percentages can be compared with each other only in Sizes, which knows the total.
func parseWaves(text string) (waves []amount, err error) {
	var lastNumber, lastPercent int
	for part := range strings.SplitSeq(text, ",") {
		a, err := parseAmount(part)
		if err != nil {
			return nil, fmt.Errorf("invalid waves: %w", err)
		}

		previous := lastNumber
		if a.percent {
			previous = lastPercent
		}
		if a.n <= previous || lastPercent == 100 {
			return nil, fmt.Errorf("the waves %q do not grow; each includes those before it, as in %s",
				text, DefaultRolloutWaves)
		}

		if a.percent {
			lastPercent = a.n
		} else {
			lastNumber = a.n
		}
		waves = append(waves, a)
	}
	return waves, nil
}
