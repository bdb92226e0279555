package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/static"
)

// twinPrefix begins the procedure of a twin: twin:FAULT[+FAULT][@ROW[+ROW]...].
const twinPrefix = "twin:"

func isTwin(procedure string) bool { return strings.HasPrefix(procedure, twinPrefix) }

// twinCase is one or two faults, and the rows that get requests.
type twinCase struct {
	faults []fault
	rows   []static.Row
}

func (c twinCase) String() string { return strings.Join(faultNames(c.faults), "+") }

// hasRequirement reports whether the case judges itself, so that the twin is only measured.
func (c twinCase) hasRequirement() bool {
	return slices.Contains(faultNames(advantages), c.String())
}

func (c twinCase) isLossless() bool { return len(c.faults) == 1 && c.faults[0].lossless }

func faultNames(list []fault) (names []string) {
	for _, f := range list {
		names = append(names, f.name)
	}
	return names
}

func allFaults() []fault {
	return slices.Concat(longFaults, advantages, loadFaults, suspicions, longCommands, shortCommands, shortFaults)
}

// parseTwinCase parses twin:FAULT[+FAULT][@ROW[+ROW]...]. Without rows, the case has those of the
// last fault that names any, or else all.
func parseTwinCase(procedure string) (c twinCase, err error) {
	names, rows, hasRows := strings.Cut(strings.TrimPrefix(procedure, twinPrefix), "@")
	all := allFaults()
	c.rows = static.Rows
	for name := range strings.SplitSeq(names, "+") {
		i := slices.Index(faultNames(all), name)
		if i < 0 {
			return c, fmt.Errorf("unknown fault %q; use all, load, suspicions, commands, pairs, or one of %s", name, faultNames(all))
		}
		c.faults = append(c.faults, all[i])
		if all[i].rows != nil {
			c.rows = all[i].rows
		}
	}
	if !hasRows {
		return c, nil
	}

	c.rows = nil
	for row := range strings.SplitSeq(rows, "+") {
		if !slices.Contains(static.Rows, static.Row(row)) {
			return c, fmt.Errorf("unknown row %q; use one of %s", row, static.Rows)
		}
		c.rows = append(c.rows, static.Row(row))
	}
	return c, nil
}

// twinSpecs returns the drills for a list of cases, or of their groups. "pairs" is count pairs of
// short faults and commands, one for each seed.
func twinSpecs(procedure string, seed uint64, count int) (specs []spec) {
	groups := map[string][]string{
		"all":        slices.Concat(faultNames(allFaults()), commandsDuringFaults),
		"load":       faultNames(loadFaults),
		"suspicions": faultNames(suspicions),
		"commands":   slices.Concat(faultNames(longCommands), faultNames(shortCommands), commandsDuringFaults),
	}
	short := faultNames(slices.Concat(shortFaults, shortCommands))

	add := func(name string, seed uint64) { specs = append(specs, spec{twinPrefix + name, seed, shortWatch}) }
	for name := range strings.SplitSeq(strings.TrimPrefix(procedure, twinPrefix), ",") {
		if group, ok := groups[name]; ok {
			for _, member := range group {
				add(member, seed)
			}
			continue
		}
		for n := range uint64(max(count, 1)) {
			if name == "pairs" {
				order := newRandom(spec{procedure: name, seed: seed + n}).Perm(len(short))
				add(short[order[0]]+"+"+short[order[1]], seed+n)
			} else {
				add(name, seed+n)
			}
		}
	}
	return specs
}

// missingForTwin returns what a twin needs, and this machine lacks.
func missingForTwin(procedure string) error {
	for _, program := range []string{"nft", "curl", "mount", "nutcracker", "memcached", "redis-server", "redis-cli"} {
		if _, err := harness.LookPath(program); err != nil {
			return fmt.Errorf("%s is not installed; run `make deps`", program)
		}
	}
	if _, err := os.Stat("/dev/net/tun"); err != nil {
		return err
	}
	c, _ := parseTwinCase(procedure) // the drill reports the error
	jumpsClock := slices.ContainsFunc(c.faults, func(f fault) bool { return f.effect == static.ClockJump })
	if jumpsClock && runtime.GOARCH != "amd64" {
		return errors.New("a jump of the clock requires amd64")
	}
	return nil
}
