package reconcile

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

func TestProblemsOfATarget(t *testing.T) {
	t.Parallel()
	type change func(*targetFacts)
	state := func(s TargetState, text string) change {
		return func(t *targetFacts) { t.status.State, t.status.Error, t.status.Waits = s, text, text }
	}
	held := func(rule guard.Rule) change {
		return func(t *targetFacts) { t.services[0].Held = []guard.Held{{Name: "b", Reason: "why", Rule: rule}} }
	}
	slow := func(a, b bool) change {
		return func(t *targetFacts) {
			t.slow = healthOf([]adapter.ActualServer{{Service: "web", Slow: a}, {Service: "web", Slow: b}, {Service: "web", Out: true}}).slow
		}
	}
	var (
		exposed     change = func(t *targetFacts) { t.exposed = "shows it" }
		leaks       change = func(t *targetFacts) { t.leaks = []Leak{{Text: "opens db"}, {Text: "opens web"}} }
		stopped     change = func(t *targetFacts) { t.down = notRunning("read: not running: no pid file") }
		unserved    change = func(t *targetFacts) { t.unserved = map[string]string{"web": "web/a is down"} }
		unreachable change = func(t *targetFacts) { t.unreachable = map[string]string{"web": "refused"} }
		failing     change = func(t *targetFacts) { t.failing = map[string]string{"web": "web/a is down"} }
		unused      change = func(t *targetFacts) { t.unused = []string{"www"} }
		expiring    change = func(t *targetFacts) { t.expiring = "a certificate" }
		empty       change = func(t *targetFacts) { t.services[0].Status.Service.Servers = nil }
		removed     change = func(t *targetFacts) { t.services = nil }
		mayBeEmpty  change = func(t *targetFacts) { t.services[0].Guard.AllowEmpty = true }
		template    change = func(t *targetFacts) { t.balancer = false }
		unsaved     change = func(t *targetFacts) { t.unsaved = errors.New("disk full") }
		hold               = state(OnHold, "until noon")
	)
	for name, c := range map[string]struct {
		changes []change
		want    string
	}{
		"in sync":               {nil, ``},
		"stopped":               {[]change{stopped}, `fault balancer-down lb does not run: no pid file`},
		"down in a pass":        {[]change{state(Down, "not running: refused")}, `fault balancer-down lb does not run: refused`},
		"rejected":              {[]change{state(Rejected, "line 3")}, `fault balancer-file-rejected lb rejects its file.*: line 3`},
		"template fails":        {[]change{state(BadTmpl, "no key")}, `fault balancer-template-fails lb .* template fails: no key`},
		"file fails":            {[]change{state(IOErr, "read-only")}, `fault balancer-file-unwritable lb .* cannot be written: read-only`},
		"checks fail":           {[]change{unserved}, `fault balancer-no-server lb has no working server for web: web/a is down`},
		"connections fail":      {[]change{unreachable}, `fault balancer-no-server lb has no working server for web: refused`},
		"one server fails":      {[]change{failing}, `warn balancer-server-unusable lb cannot use a server .*: web/a is down`},
		"all servers fail":      {[]change{failing, unserved}, `fault balancer-no-server lb has no working server for web: web/a is down`},
		"frontend is gone":      {[]change{unused, failing}, `warn balancer-unused lb passes no requests to www, [^;]*`},
		"old certificate":       {[]change{expiring}, `fault balancer-certificate-expires lb serves a certificate`},
		"expiry and outage":     {[]change{expiring, unserved}, `fault balancer-no-server [^;]*`},
		"expiry, one fails":     {[]change{expiring, failing}, `fault balancer-certificate-expires .*; warn balancer-server-unusable .*`},
		"has no instance":       {[]change{empty}, `fault balancer-no-server lb has no working server for web: service web has no servers.*`},
		"empty, then removed":   {[]change{empty, unserved, removed}, ``},
		"slow link":             {[]change{slow(true, true)}, `fault balancer-connect-timeout [^;]* connect_timeout [^;]*`},
		"one slow server":       {[]change{slow(true, false)}, `warn balancer-connect-timeout .* connect_timeout .*`},
		"readable password":     {[]change{exposed}, `warn balancer-password-readable lb shows it`},
		"leaks":                 {[]change{leaks}, `warn balancer-leak lb opens db .* all 2 leaks.`},
		"leaks, in an outage":   {[]change{leaks, unserved}, `fault balancer-no-server [^;]*; warn balancer-leak .*`},
		"may be empty":          {[]change{empty, unserved, mayBeEmpty}, ``},
		"may be empty, is not":  {[]change{unserved, mayBeEmpty}, `fault balancer-no-server lb has no working server.*`},
		"empty template":        {[]change{empty, template}, ``},
		"out of sync":           {[]change{state(Degraded, "denied")}, `warn balancer-out-of-sync lb is out of sync: denied`},
		"reload waits":          {[]change{state(Due, "its turn")}, `warn balancer-out-of-sync lb is out of sync, .* its turn`},
		"reload waits, outage":  {[]change{state(Due, "its turn"), unserved}, `fault balancer-no-server lb has no working.*; warn balancer-out-of-sync lb is out of sync.*`},
		"no servers known":      {[]change{state(Waiting, "not known")}, `warn balancer-out-of-sync lb is out of sync: not known`},
		"state is not saved":    {[]change{unsaved}, `warn lbsync-state-unsaved lb cannot save its state: disk full`},
		"a guard holds":         {[]change{held(guard.RuleBudget)}, `warn balancer-removal-held lb is out of sync, .* b is held: why`},
		"an operator holds":     {[]change{held(guard.RuleOperator)}, ``},
		"on hold":               {[]change{hold, held(guard.RuleBudget)}, `ok balancer-on-hold lb is on hold until noon`},
		"on hold, and stopped":  {[]change{hold, stopped}, `fault balancer-down lb does not run.*; ok balancer-on-hold lb is on hold.*`},
		"on hold, in an outage": {[]change{hold, unserved}, `fault balancer-no-server lb has no working.*; ok balancer-on-hold lb is on hold.*`},
	} {
		var web serviceFacts
		web.Name, web.Known, web.Status.Service.Servers = "web", true, []pool.Server{{Name: "a", State: pool.Active}}
		facts := targetFacts{status: TargetStatus{Target: "lb", State: InSync}, balancer: true, services: []serviceFacts{web}}
		for _, change := range c.changes {
			change(&facts)
		}
		var texts []string
		for _, p := range facts.problems() {
			texts = append(texts, fmt.Sprint(p.Level, " ", p.Code, " ", p.Text))
		}
		if got := strings.Join(texts, "; "); !regexp.MustCompile("^" + c.want + "$").MatchString(got) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
