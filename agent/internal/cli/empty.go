package cli

import (
	"flag"
	"slices"
)

// emptyRule protects a command against unset variables of a script, which become empty arguments
// and flags. Where a command has no rule, an empty text is invalid anyway, or harmless.
type emptyRule struct {
	argument bool     // refuse an empty argument, which would select other things, or all
	selects  []string // refuse these flags if they are empty, for the same reason
	optional []string // scripts may leave these flags empty on purpose, so they only get a warning
}

var emptyRules = map[string]emptyRule{
	"cluster adopt": {selects: []string{"node", "rpc-addr"}},
	"cluster merge": {selects: []string{"node", "rpc-addr"}},
	"deploy": {
		argument: true,
		selects:  []string{"id", "files", "key-file"},
		optional: []string{"waves", "max-errors"},
	},
	"doctor":    {selects: []string{"report"}},
	"keys init": {optional: []string{"key"}},
	"leave":     {selects: []string{"rpc-addr"}},
	"restore":   {selects: []string{"rpc-addr"}},
	"rollout start": {
		selects:  []string{"service", "service-tag"},
		optional: []string{"by", "waves", "max-unavailable", "max-errors", "on-failure"},
	},
	"rollout undo":  {selects: []string{"id"}},
	"service drain": {argument: true, optional: []string{"rpc-addr"}},
	"service init": {
		selects: []string{"check", "tag", "compose", "run", "unit", "dir", "key-file", "remove-key", "config-dir", "unit-dir"},
	},
	"service maintenance": {argument: true, optional: []string{"rpc-addr"}},
	"service register":    {optional: []string{"id", "address", "check-http", "check-tcp", "rpc-addr"}},
	"service rm":          {argument: true, optional: []string{"rpc-addr"}},
	"service undamp":      {argument: true},
}

// checkEmpty applies a rule to a parsed command line. The flags of a rule must print their value, which
// those of flag.Func do not.
func (c *Env) checkEmpty(rule emptyRule, fs *flag.FlagSet, args []string) (err error) {
	if rule.argument && slices.Contains(args, "") {
		return Usagef("an argument is empty; nothing was changed")
	}

	fs.Visit(func(f *flag.Flag) {
		list, repeated := f.Value.(*StringList)
		empty := f.Value.String() == "" || (repeated && slices.Contains(*list, ""))
		switch {
		case empty && slices.Contains(rule.selects, f.Name):
			err = Usagef("-%s is empty; give it a value, or omit it", f.Name)
		case empty && slices.Contains(rule.optional, f.Name):
			c.Warnf("-%s is empty, and is ignored", f.Name)
		}
	})
	return err
}
