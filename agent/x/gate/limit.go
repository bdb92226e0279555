package gate

import "slices"

// Limit removes the excuses that an earlier baseline does not have. Use it if the change after the
// earlier baseline has failed: the damage of that change must not excuse the next one. It reports
// whether there were any.
func (b *Baseline) Limit(earlier *Baseline) (removed bool) {
	for _, n := range b.Instances {
		i := Instance{Service: n.Service, ID: n.ID}
		before := earlier.sibling(i)
		if at := slices.IndexFunc(earlier.Instances, i.is); at >= 0 {
			before = earlier.Instances[at]
		}

		for check, status := range n.Bad {
			if was, bad := before.Bad[check]; !bad {
				delete(n.Bad, check)
				removed = true
			} else if status.Worse(was) {
				n.Bad[check] = was
				removed = true
			}
		}
	}
	return removed
}
