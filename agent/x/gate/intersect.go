package gate

import "slices"

// Intersect lowers the status that b tolerates for each check to what an earlier baseline
// tolerates. Use it if the change after the earlier baseline has failed: a check that this change
// has broken must not be tolerated in the next one. It reports whether b has become stricter.
func (b *Baseline) Intersect(earlier *Baseline) (stricter bool) {
	for _, n := range b.Instances {
		before := earlier.counterpart(n)
		for check, status := range n.Bad {
			tolerated, wasBad := before.Bad[check]
			switch {
			case !wasBad:
				delete(n.Bad, check)
				stricter = true
			case status.Worse(tolerated):
				n.Bad[check] = tolerated
				stricter = true
			}
		}
	}
	return stricter
}

// counterpart returns what b has noted for an instance of another baseline. If b lacks the
// instance, another instance of its service stands in.
func (b *Baseline) counterpart(n Noted) Noted {
	i := Instance{Service: n.Service, ID: n.ID}
	if at := slices.IndexFunc(b.Instances, i.is); at >= 0 {
		return b.Instances[at]
	}
	return b.sibling(i)
}
