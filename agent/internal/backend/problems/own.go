package problems

import (
	"cmp"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/update/balancer"
)

// explains has the wait that a finding of the doctor explains.
var explains = map[string]string{
	codes.Unfounded:     codes.WaitsFor + "founding",
	codes.StoreConflict: codes.WaitsFor + "decision",
}

// addOwn adds what 'gossip doctor' finds about the agent itself, unless its code is known from another part.
func (l *list) addOwn(f Facts, known []api.Finding) {
	for _, own := range f.Own {
		own.Code = cmp.Or(own.Code, earlierCode(own, known))
		code := cmp.Or(explains[own.Code], own.Code)
		wait := slices.IndexFunc(*l, func(p Problem) bool { return p.Check == checkReady && p.Code == code })
		switch {
		case own.Level == api.LevelOK, own.Check == "view", own.Check == checkReady, own.Code == api.CodeRequestsFail:
		case own.Check == balancer.Check:
			l.addBalancer(own)
		case own.Code == codes.CheckRedirected:
			l.add("the check of "+own.Subject+" tests only a redirect", own.Subject, own)
		case own.Code == codes.UndoSpace:
			l.add("the space for undos is nearly used up", "", own)
		case wait >= 0: // the doctor has the better remedy
			(*l)[wait].Text = "this agent is not ready: " + own.Text
			(*l)[wait].Remedy = own.Remedy
		case !slices.ContainsFunc(known, func(k api.Finding) bool { return k.Code == own.Code }):
			own.Text = f.Stats["agent"]["name"] + ": " + own.Text
			l.addLocal("this agent: "+own.Check, own)
		}
	}
}

// addOutages is apart from addOwn, because failing requests are as important as a service that is down.
func (l *list) addOutages(own []api.Finding) {
	for _, f := range own {
		if f.Code == api.CodeRequestsFail {
			l.add("most requests to service "+f.Subject+" fail", f.Subject, f)
		}
	}
}

// addBalancer adds a finding that names its own member.
func (l *list) addBalancer(f api.Finding) {
	title := "a load balancer has a warning"
	switch {
	case f.Code == api.CodeManyRequestsFail:
		title = "many requests to service " + f.Subject + " fail"
	case f.Code == api.CodeInstanceRequestsFail:
		title = "requests to an instance of " + f.Subject + " fail"
	case f.Level == api.LevelFault:
		title = "a load balancer has a fault"
	}
	l.add(title, f.Subject, f)
}
