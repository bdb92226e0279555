package provider

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/terraform-plugin-framework/action"
	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/gossip/gossip/terraform-provider/internal/session"
)

type queryActionModel struct {
	queryArguments
	actionModel
}

func newQueryAction() action.Action {
	return &agentAction[queryActionModel]{
		name: "query",
		description: "Sends a query to the cluster each time it is invoked, and prints each response as progress. " +
			"Requires Terraform 1.14 or newer; for older versions, use the resource `gossip_query`.",
		attributes: queryAttributes(),
		invoke:     (*queryActionModel).invoke,
	}
}

func (m *queryActionModel) invoke(ctx context.Context, sh *shared, progress func(string), diags *diag.Diagnostics) {
	ctx, cancel := operation(ctx, objectDuration(m.Timeouts, "invoke", m.defaultTimeout()))
	defer cancel()
	if err := sh.admit(ctx, session.RequireMembers); err != nil {
		addError(diags, fmt.Sprintf("The query %q failed", m.Name.ValueString()), err)
		return
	}

	result, err := sh.sendQuery(ctx, m.query(), func(node string, payload []byte) {
		text := fmt.Sprintf("%d bytes of binary data", len(payload))
		if utf8.Valid(payload) {
			text = strings.TrimSpace(string(payload))
		}
		progress(node + ": " + text)
	})
	if err == nil {
		err = m.checkResponses(result)
	}
	if err != nil {
		addError(diags, fmt.Sprintf("The query %q failed", m.Name.ValueString()), err)
		return
	}
	result.warnMissing(m.Name.ValueString(), diags)
}
