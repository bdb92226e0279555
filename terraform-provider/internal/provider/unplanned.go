package provider

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
)

// expectation is the rule that no resource silently changes what its plan did not show. It is for
// objects without a version or an owner, which entries and tags have.
type expectation struct {
	object    string // such as `the release of "web"`
	create    bool   // the resource is being created
	overwrite bool   // an unexpected value causes only a warning
	// remedy follows the error of a creation that finds another value.
	remedy string
	// values are the one of the configuration, and those that the plan has shown.
	values []string
	diags  *diag.Diagnostics
}

// check compares found, the values in the cluster just before a change, with the expected values.
// An unexpected value is an error, and the change must not be made.
func (e expectation) check(found ...string) error {
	others := slices.DeleteFunc(slices.Clone(found), func(value string) bool {
		return slices.Contains(e.values, value)
	})
	list := strings.Join(sortedUnique(others), " and ")

	switch {
	case len(found) == 0 && !e.create:
		// The object was deleted since the plan, and this change restores it.
		warnRestored(e.object, e.diags)
	case len(others) == 0:
		// The cluster has no unexpected value.
	case e.overwrite:
		e.diags.AddWarning("This apply replaces "+e.object, printable("The cluster had "+list+", which the plan did not show. "+
			"If another configuration manages it, remove the resource from one of them with `terraform state rm`. "+
			"To see such a difference in the plan, import the resource first."))
	case e.create:
		return fmt.Errorf("%s already exists: the cluster has %s; nothing was changed. %s", e.object, list, e.remedy)
	default:
		return fmt.Errorf("%s has changed since the plan: the cluster has %s; nothing was changed. Plan again, with a "+
			"refresh, and check the difference", e.object, list)
	}
	return nil
}

// warnRestored reports an object that is gone since the plan. That is no error: the same apply may
// have replaced the host that had it.
func warnRestored(object string, diags *diag.Diagnostics) {
	diags.AddWarning("This apply restores "+object, "It existed at the time of the plan, and was deleted or lost since.")
}

// pendingKey is where the private state has the values of unfinished changes, which no attribute has.
// A refresh has found them, or a failed apply of this resource has begun them.
const pendingKey = "pending"

func loadPending(ctx context.Context, private privateState, diags *diag.Diagnostics) (values []string) {
	data, d := private.GetKey(ctx, pendingKey)
	diags.Append(d...)
	if json.Unmarshal(data, &values) != nil {
		return nil
	}
	return values
}

func savePending(ctx context.Context, private privateState, values []string, diags *diag.Diagnostics) {
	var data []byte // removes the key
	if len(values) > 0 {
		data, _ = json.Marshal(sortedUnique(values)) // strings always encode
	}
	diags.Append(private.SetKey(ctx, pendingKey, data)...)
}
