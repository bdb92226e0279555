package findings

import (
	"cmp"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// differenceGrace is how long a difference is no problem, so that a restart of a container raises no alarm.
const differenceGrace = 30 * time.Second

// differenceCodes has the code of the problem for each difference that is not codes.PartDown.
var differenceCodes = map[api.DifferenceCode]string{
	api.DifferenceImage:     codes.WrongImage,
	api.DifferenceOneShot:   codes.OneShotFailed,
	api.DifferenceTolerated: codes.Tolerated,
	api.DifferenceUnknown:   codes.NotKnown,
}

// differenceGroup is one problem of a service with all hosts that have it, so that it is reported
// once.
type differenceGroup struct {
	code     string
	first    api.Difference
	hosts    []string
	sameText []string // the hosts that the text of first describes
}

// Differing returns the hosts that are seen not to run their release, however briefly.
func Differing(s api.DeployStatus) (names []string) {
	for _, h := range s.Hosts {
		if h.State.LeftOut() {
			continue
		}
		if h.Observed.Failure() != nil || (h.State == api.HostReady && installedOther(h)) {
			names = append(names, h.Name)
		}
	}
	return names
}

// addDifferences adds a problem for each way in which the running parts of a service, such as its
// containers, differ from what was installed. It also applies during a deploy, because each host is
// compared with its own last install.
func (l *list) addDifferences(s api.DeployStatus) {
	// Hosts that are down or in maintenance do not count.
	included := slices.DeleteFunc(slices.Clone(s.Hosts), func(h api.DeployHost) bool { return h.State.LeftOut() })
	repair := repairAdvice(s)
	for _, g := range groupDifferences(included) {
		// Start with a general warning, which the switch below adapts to the kind of difference.
		readLog := "read the log of " + g.first.Part + " on " + g.hosts[0]
		f := g.warning(s.Service, repair+"; for the cause, "+readLog)
		title := "has a problem with " + g.first.Part
		where := phrase.Some(g.hosts)

		switch g.code {
		case codes.WrongImage:
			title = "runs another release"
			f.Level = api.LevelFault
			f.Remedy = repair
		case codes.NotKnown:
			title = "cannot be observed"
			f.Text = "it is not known what runs for " + f.Text
			f.Remedy = "on " + g.hosts[0] + ", run `sudo systemctl status docker 'gossip-install-*'`"
		case codes.Tolerated:
			// For example, a container was already unhealthy before the install. A deploy leaves such
			// a host alone, so the remedy offers no repair.
			f.Remedy = readLog
		case codes.PartDown:
			// The warning becomes a fault if the part is down on every host that may have it.
			mayRunElsewhere := slices.ContainsFunc(included, func(h api.DeployHost) bool {
				return mayHave(h, g.first.Part) && !slices.Contains(g.hosts, h.Name)
			})
			if !mayRunElsewhere {
				where = "all hosts"
				f.Level = api.LevelFault
			}
		}
		l.Add("service "+s.Service+" "+title+" on "+where, s.Service, f)
	}
}

// warning describes the group. It quotes the first difference, and only names the hosts that report
// another text.
func (g differenceGroup) warning(service, remedy string) api.Finding {
	f := problems.NewFinding(api.LevelWarn, g.code, checkDeploys, remedy, "%s on %s: %s", service, phrase.Some(g.sameText), g.first.Text)
	hasSameText := func(host string) bool { return slices.Contains(g.sameText, host) }
	others := slices.DeleteFunc(slices.Clone(g.hosts), hasSameText)
	if len(others) > 0 {
		f.Text += "; also affected: " + phrase.Some(others)
	}
	return f
}

func repairAdvice(s api.DeployStatus) string {
	if s.Unfinished() != nil { // the repair would replace the deploy
		return problems.RunAdvice(suggest.Command("gossip deploy", phrase.Argument(s.Service, "NAME"))) +
			"; when its deploy has ended, deploy the release again to repair it"
	}
	return "run `" +
		suggest.Command("gossip deploy", phrase.Argument(s.Service, "NAME"), phrase.Argument(s.Release, "RELEASE")) +
		"` to repair it"
}

// mayHave reports whether a part belongs to the release on a host, or whether that is not known. With
// profiles of Compose, only some hosts have a worker.
func mayHave(h api.DeployHost, part string) bool {
	return h.Observed == nil || len(h.Observed.Parts) == 0 ||
		slices.ContainsFunc(h.Observed.Parts, func(p api.Part) bool { return p.Name == part })
}

// groupDifferences groups the differences of hosts by code and part. It leaves out parts that are
// starting, and differences younger than differenceGrace. Wrong images are one group, because the
// parts of a release change together.
func groupDifferences(hosts []api.DeployHost) (groups []differenceGroup) {
	for _, h := range hosts {
		if h.Observed == nil {
			continue
		}
		for _, d := range h.Observed.Differences {
			if d.Code == api.DifferenceStarting || time.Duration(d.Age) < differenceGrace {
				continue
			}

			code := cmp.Or(differenceCodes[d.Code], codes.PartDown)
			i := slices.IndexFunc(groups, func(g differenceGroup) bool {
				return g.code == code && (g.first.Part == d.Part || code == codes.WrongImage)
			})
			if i < 0 {
				i = len(groups)
				groups = append(groups, differenceGroup{code: code, first: d})
			}

			// List each host once. sameText has the hosts whose text equals that of the first difference.
			g := &groups[i]
			if !slices.Contains(g.hosts, h.Name) {
				g.hosts = append(g.hosts, h.Name)
				if d.Text == g.first.Text {
					g.sameText = append(g.sameText, h.Name)
				}
			}
		}
	}
	return groups
}
