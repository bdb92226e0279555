package gate

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/service"
)

// host reads instances as "SERVICE.ID:CHECK=STATES,...". The node has no name. STATES is the status,
// and then the last result if that differs, as p, w, c or "-" for none. A check whose name begins with
// "ttl" is one. An ID that begins with "docker" is that of a container.
func host(text string) (list []Instance) {
	statuses := map[byte]service.Status{'p': service.Passing, 'w': service.Warning, 'c': service.Critical}
	for field := range strings.FieldsSeq(text) {
		id, checks, _ := strings.Cut(field, ":")
		i := Instance{ID: strings.TrimSuffix(id, "*"), Updating: strings.HasSuffix(id, "*")}
		i.Service, _, _ = strings.Cut(i.ID, ".")
		i.Container = strings.Contains(i.ID, ".docker")
		for check := range strings.SplitSeq(checks, ",") {
			if name, s, ok := strings.Cut(check, "="); ok {
				i.Checks = append(i.Checks, Check{
					ID: i.ID + "/" + name, Name: name, TTL: strings.HasPrefix(name, "ttl"), Status: statuses[s[0]], Last: statuses[s[len(s)-1]],
				})
			}
		}
		list = append(list, i)
	}
	return list
}

func summary(v Verdict) string {
	switch {
	case v.Worse != nil:
		return "worse " + v.Worse.Check
	case v.Open != nil:
		return "open " + v.Open.Check
	case v.Down != nil:
		return "down " + v.Down.Check
	}
	return "passes"
}

func TestJudge(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, after string
		stage         Stage
		want          string
	}{
		"healthy":                          {"web:up=p", "web:up=p", Changed, "passes"},
		"no checks":                        {"web:", "web:", Changed, "passes"},
		"no instances":                     {"", "", Changed, "passes"},
		"critical":                         {"web:up=p", "web:up=c", Changed, "worse up"},
		"new warning":                      {"web:up=p", "web:up=w", Changed, "worse up"},
		"old warning":                      {"web:up=w", "web:up=w", Changed, "passes"},
		"warning becomes critical":         {"web:up=w", "web:up=c", Changed, "worse up"},
		"one failed run":                   {"web:up=p", "web:up=pc", Watched, "worse up"},
		"one failed run before":            {"web:up=pc", "web:up=c", Changed, "worse up"},
		"recovering before":                {"web:up=cp", "web:up=c", Changed, "worse up"},
		"no result before":                 {"web:up=c-", "web:up=c", Changed, "worse up"},
		"too few successes":                {"web:up=p", "web:up=cp", Changed, "open up"},
		"no result":                        {"web:up=p", "web:up=p-", Changed, "open up"},
		"no result in a watch":             {"web:up=p", "web:up=p-", Watched, "open up"},
		"no result after a warning":        {"web:up=w", "web:up=w-", Changed, "open up"},
		"no report":                        {"web:ttl=p", "web:ttl=p-", Changed, "open ttl"},
		"unexpired report":                 {"web:ttl=p", "web:ttl=p-", Watched, "passes"},
		"expired report":                   {"web:ttl=p", "web:ttl=c-", Watched, "worse ttl"},
		"report of the node":               {"web:up=p :ttl=p-", "web:up=p :ttl=p-", Changed, "passes"},
		"node without a result":            {"web:up=p :disk=p", "web:up=p :disk=p-", Changed, "open disk"},
		"node gets a warning":              {"web:up=p :disk=p", "web:up=p :disk=w", Changed, "worse disk"},
		"node excuses only itself":         {"web:up=p :disk=w", "web:up=w :disk=w", Changed, "worse up"},
		"critical node":                    {"web:up=p :disk=c", "web:up=p :disk=c", Changed, "down disk"},
		"standby beside a good release":    {"web:up=p db:role=c", "web:up=p db:role=c", Changed, "passes"},
		"standby beside a bad release":     {"web:up=p db:role=c", "web:up=c db:role=c", Changed, "worse up"},
		"role excuses only itself":         {"db:up=p,role=c", "db:up=c,role=c", Changed, "worse up"},
		"only a standby":                   {"db:up=p,role=c", "db:up=p,role=c-", Changed, "down role"},
		"stopped sibling":                  {"web.a:up=c web.b:up=p", "web.a:up=c web.b:up=c", Changed, "worse up"},
		"repaired":                         {"web:up=c", "web:up=p", Changed, "passes"},
		"ignored":                          {"db:up=p,leader=p", "db:up=p,leader=c", Changed, "passes"},
		"ignored, but with an old pass":    {"db:leader=p", "db:leader=p-", Changed, "open leader"},
		"ignored and removed":              {"db:up=p,leader=p", "db:up=p", Changed, "passes"},
		"deregistered":                     {"web:up=p", "", Changed, "worse registration"},
		"stopped instance is deregistered": {"web.a:up=c web.b:up=p", "web.b:up=p", Watched, "passes"},
		"removed check":                    {"web:up=p", "web:", Changed, "worse registration"},
		"new check":                        {"web:up=p", "web:up=p,db=w", Changed, "worse db"},
		"new service":                      {"", "web:up=c", Changed, "worse up"},
		"new ID":                           {"web.1:up=p,load=w", "web.2:up=p,load=w", Changed, "passes"},
		"new ID that fails":                {"web.1:up=p", "web.2:up=c", Changed, "worse up"},
		"new ID of another service":        {"web.1:up=p", "api.2:up=p", Changed, "worse registration"},
		"old ID stays behind":              {"web.1:ttl=p", "web.1:ttl=p- web.2:ttl=p", Changed, "passes"},
		"old ID passes on the same port":   {"web.1:up=p,load=w", "web.1:up=p,load=w web.2:up=p,load=w", Changed, "passes"},
		"one of two returns":               {"web.1:up=p web.2:up=p", "web.3:up=p", Changed, "worse registration"},
		"new ID beside a stopped one":      {"web.1:up=c web.2:up=p", "web.3:up=c", Changed, "worse up"},
		"new ID after a stopped one":       {"web.1:up=c web.2:up=p", "web.3:up=p", Changed, "passes"},
		"scaled down":                      {"web.docker1:up=p web.docker2:up=p", "web.docker1:up=p", Changed, "passes"},
		"scaled down, and broken":          {"web.docker1:up=p web.docker2:up=p", "web.docker1:up=c", Changed, "worse up"},
		"scaled down to a stopped one":     {"web.docker1:up=c web.docker2:up=p", "web.docker1:up=c", Changed, "worse registration"},
		"scaled down to none":              {"web.docker1:up=p api.docker2:up=p", "api.docker2:up=p", Changed, "worse registration"},
		"stopped, but not removed":         {"web.docker1:up=p web.docker2:up=p", "web.docker1:up=p web.docker2:up=c", Changed, "worse up"},
		"no container, and deregistered":   {"web.docker1:up=p web.2:up=p", "web.docker1:up=p", Changed, "worse registration"},
		"another update":                   {"web:up=p", "web*:up=c", Watched, "open update"},
	} {
		if got := summary(Note(host(c.before), []string{"leader"}).Judge(host(c.after), c.stage)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestBaselineOfAStoredReport(t *testing.T) {
	t.Parallel()
	b := Baseline{Any: service.Warning}
	for after, want := range map[string]string{"web:up=w": "passes", "web:up=c": "worse up"} {
		if got := summary(b.Judge(host(after), Watched)); got != want {
			t.Errorf("%s: got %q, want %q", after, got, want)
		}
	}
}
