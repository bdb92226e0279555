package servicecmd

import (
	"errors"
	"flag"
	"strconv"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/service"
)

// details are the options with which clients and load balancers tell instances apart.
type details struct {
	tags   cli.StringList
	meta   cli.TagMap
	weight int // 0 if the flag is not given
}

// detailFlags defines -tag, -meta, -weight and -prefer-zone, which sets a key of the meta.
func detailFlags(fs *flag.FlagSet) *details {
	d := &details{meta: cli.TagMap{}}
	fs.Var(&d.tags, "tag", "`TAG`: tag of the instance; may be repeated")
	fs.Var(d.meta, "meta", "`KEY=VALUE`: metadata of the instance; may be repeated")
	fs.Func("weight", "`N`: share of the traffic while the checks pass, relative to other instances (default 1)",
		func(text string) error {
			n, err := strconv.ParseUint(text, 10, 16)
			if err != nil || n == 0 {
				return errors.New("want a number from 1 to 65535")
			}
			d.weight = int(n)
			return nil
		})
	fs.Func("prefer-zone", "`N`: keep callers in their own zone while it has this many healthy instances (default: use all zones)",
		func(text string) error {
			if _, err := service.ParseZoneMinimum(text); err != nil {
				return errors.New("want a number from 1 to 65535")
			}
			d.meta[service.MetaPreferZone] = text
			return nil
		})
	return d
}

// addTo adds the options that were given to the fields of a definition.
func (d *details) addTo(fields map[string]any) {
	if len(d.tags) > 0 {
		fields["tags"] = d.tags
	}
	if len(d.meta) > 0 {
		fields["meta"] = d.meta
	}
	if d.weight != 0 {
		fields["weights"] = map[string]any{"passing": d.weight}
	}
}
