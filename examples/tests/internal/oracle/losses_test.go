package oracle

import (
	"errors"
	"strings"
	"testing"
)

// site returns edge and the web hosts a to d of prod, and u and v of us. Each ID is also the address.
func site() *Oracle {
	o := New("prod")
	o.Started("edge", Member{"prod", "edge", "edge", false}, at(-1))
	for cluster, ids := range map[string]string{"prod": "a b c d", "us": "u v"} {
		for id := range strings.FieldsSeq(ids) {
			o.Started(id, Member{cluster, id, id, true}, at(-1))
		}
	}
	o.FailsOver("us")
	o.ProcedureBegins("edge", start)
	o.Answered("edge", Answer{Asked: start, Ready: true, Web: strings.Fields("a b c d")})
	return o
}

func TestLosses(t *testing.T) {
	lose := func(o *Oracle, second int, ids ...string) {
		o.Loses(at(second), ids...)
		for _, id := range ids {
			o.Broke(id, at(second))
			o.Stopped(id, at(second))
		}
	}
	var (
		gradual   = func(o *Oracle) { lose(o, 0, "b"); lose(o, 4, "c"); lose(o, 8, "d") }
		sudden    = func(o *Oracle) { lose(o, 0, "b", "c", "d") }
		all       = func(o *Oracle) { lose(o, 0, "a", "b", "c", "d") }
		removed   = func(o *Oracle) { sudden(o); o.Removed("b", at(20)); o.Removed("c", at(20)); o.Removed("d", at(20)) }
		port      = func(o *Oracle) { o.Cuts(Cut{Side: []string{"edge", "a"}, GossipOnly: true}, start) }
		keeps     = func(o *Oracle) { o.Cuts(Cut{Side: []string{"edge", "a"}, GossipOnly: true, Keeps: true}, start) }
		partition = func(o *Oracle) { o.Cuts(Cut{Side: []string{"edge", "a"}}, start) }
		alone     = func(o *Oracle) { o.Cuts(Cut{Side: []string{"edge"}}, start) }
		minimum   = func(o *Oracle) { o.Rule(2, start); sudden(o) }
		noMinimum = func(o *Oracle) { o.Rule(1, start); sudden(o) }
		seedless  = func(o *Oracle) {
			o.Stopping("edge", at(30))
			o.Started("edge", Member{"prod", "edge", "edge", false}, at(30))
			o.Seedless("edge")
		}
		ruled   = func(o *Oracle) { minimum(o); seedless(o) }
		demoted = func(o *Oracle) { lose(o, 0, "a"); o.Demoted("a"); o.Returns("a", at(20)) }
	)
	type sight func(*Oracle) *Finding
	answer := func(second int, ready bool, web, query string) sight {
		return func(o *Oracle) *Finding {
			return o.Answered("edge", Answer{at(second), ready, strings.Fields(web), strings.Fields(query), false})
		}
	}
	lists := func(second int, ready bool, web string) sight { return answer(second, ready, web, "") }
	then := func(first, second sight) sight { return func(o *Oracle) *Finding { first(o); return second(o) } }
	request := func(second int, id string) sight {
		return func(o *Oracle) *Finding {
			if id == "" {
				return o.Request(at(second), at(second), "", errors.New("refused"))
			}
			return o.Request(at(second), at(second), id, nil)
		}
	}
	query := func(id, addrs string) sight {
		return func(o *Oracle) *Finding {
			return o.Answered(id, Answer{Asked: at(100), Web: []string{id}, Query: strings.Fields(addrs)})
		}
	}
	denies := func(o *Oracle) *Finding { return o.Answered("edge", Answer{Asked: at(31), Denied: true}) }
	balanced := func(second int) sight { return func(o *Oracle) *Finding { return o.Balanced(at(second)) } }
	primary := func(addr string) sight {
		return func(o *Oracle) *Finding { return o.Primaries("edge", at(21), []string{addr}) }
	}
	for name, tt := range map[string]struct {
		steps func(*Oracle)
		sight sight
		want  Kind
	}{
		"a loss is not detected yet":            {gradual, lists(9, true, "a d"), ""},
		"a dead address stays":                  {sudden, lists(41, false, "a d"), DeadAddress},
		"a dead address returns":                {gradual, then(lists(9, true, "a d"), lists(12, true, "a b")), DeadAddress},
		"the last resort":                       {all, lists(100, false, "a b c d"), ""},
		"a survivor is missing":                 {sudden, lists(5, false, ""), LostAddress},
		"not ready after gradual losses":        {gradual, lists(12, false, "a"), Stuck},
		"not ready after a sudden loss":         {sudden, lists(100, false, "a"), ""},
		"not ready after force-leave":           {removed, lists(31, false, "a"), Stuck},
		"a closed port holds":                   {port, lists(200, false, "a b c d"), ""},
		"a closed port does not hold":           {port, lists(200, false, "a"), LostAddress},
		"the hold has ended":                    {port, lists(301, false, "a"), ""},
		"ready with a shorter list":             {port, lists(700, true, "a"), LostAddress},
		"a closed port fails a request":         {port, request(5, ""), FailedRequest},
		"a server gets no requests":             {port, balanced(200), LostAddress},
		"none after the hold":                   {port, balanced(301), ""},
		"none in spite of the option":           {keeps, balanced(301), LostAddress},
		"a partition drops the far side":        {partition, lists(41, false, "a"), ""},
		"a partition holds the far side":        {partition, lists(41, false, "a b"), DeadAddress},
		"a request fails in a partition":        {partition, request(51, ""), FailedRequest},
		"an agent alone holds all":              {alone, lists(100, false, "a b c d"), ""},
		"an agent alone holds some":             {alone, lists(100, false, "a b"), LostAddress},
		"a load balancer alone fails":           {alone, request(100, ""), ""},
		"a failover is not due yet":             {minimum, answer(14, false, "a", "a b"), ""},
		"a failover works":                      {minimum, answer(16, false, "a", "v u"), ""},
		"DNS does not fail over":                {minimum, answer(16, false, "a", "a"), WrongSite},
		"HAProxy does not fail over":            {minimum, request(16, "a"), WrongSite},
		"HAProxy fails after the bound":         {minimum, request(16, ""), FailedRequest},
		"a failover without need":               {noMinimum, answer(41, false, "a", "u v"), WrongSite},
		"a private address of that site":        {func(o *Oracle) { o.Exposed("u", "wan"); minimum(o) }, answer(16, false, "a", "u v"), WrongSite},
		"no seed: errors":                       {ruled, lists(900, false, ""), ""},
		"no seed: a member finds it":            {seedless, lists(31, true, "a b c d"), ""},
		"no seed: a shorter answer":             {seedless, lists(31, false, "a"), LostAddress},
		"no seed: an empty answer":              {seedless, denies, LostAddress},
		"no seed: ready with errors":            {seedless, lists(31, true, ""), LostAddress},
		"no seed: a request fails":              {ruled, request(900, ""), FailedRequest},
		"no seed: no gateway":                   {ruled, request(900, "a"), ""},
		"no seed: a member finds the gateway":   {ruled, then(lists(31, true, "a"), request(900, "a")), WrongSite},
		"no seed: the last member holds all":    {ruled, query("a", "a b c d"), ""},
		"no seed: the last member lacks itself": {ruled, query("a", "b c d"), WrongSite},
		"the new primary":                       {demoted, primary("b"), ""},
		"the former primary":                    {demoted, primary("a"), FormerPrimary},
		"member-join runs for other hosts":      {func(*Oracle) {}, func(o *Oracle) *Finding { return o.JoinHandlerRan("a", "b", []string{"c"}) }, MissedRun},
	} {
		o := site()
		tt.steps(o)
		var got Kind
		f := tt.sight(o)
		if f != nil {
			got = f.Kind
		}
		if got != tt.want {
			t.Errorf("%s: found %v, want %q", name, f, tt.want)
		}
	}
}
