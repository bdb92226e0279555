package statuscmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/x/flags"
)

// errIncomplete ends 'gossip status' if it has found no fault, but could not read everything.
const errIncomplete = cli.CodeError(2)

// parseFailOn returns the codes in the values of -fail-on. It refuses each code that a status never
// has, because the alert that relies on it would stay silent.
func parseFailOn(values []string) (list []string, _ error) {
	for _, value := range values {
		for code := range strings.SplitSeq(value, ",") {
			code = strings.TrimSpace(code)
			switch {
			case slices.Contains(codes.InStatus, code), slices.Contains(codes.Retired, code):
				list = append(list, code)
			case code == "":
				return nil, cli.Usagef("-fail-on has an empty code")
			case strings.HasPrefix(code, codes.WaitsFor):
				return nil, cli.Usagef("-fail-on: omit %q; an agent that is not ready is always a fault", code)
			case slices.Contains(codes.OutsideStatus, code):
				return nil, cli.Usagef("-fail-on: 'gossip status' never reports %q; only other commands do", code)
			default:
				return nil, cli.Usagef("-fail-on: there is no code %q%s", code, flags.Suggest(code, codes.InStatus))
			}
		}
	}
	return list, nil
}

// exitError decides the exit code of 'gossip status'. The error for a warning of failOn names that
// warning, because the screen shows no codes, and may omit it.
func (r *statusReport) exitError(failOn []string) error {
	if r.Level == api.LevelFault {
		return cli.ErrSilent
	}
	for _, p := range r.Attention {
		if slices.Contains(failOn, p.Code) {
			return fmt.Errorf("%s (-fail-on %s)", output.EscapeControls(output.Clean(p.Title)), p.Code)
		}
	}
	if r.Level == api.LevelUnknown {
		return errIncomplete
	}
	return nil
}
