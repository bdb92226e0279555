package provider

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"
)

type privateMap map[string][]byte

func (p privateMap) GetKey(_ context.Context, key string) ([]byte, diag.Diagnostics) {
	return p[key], nil
}

func (p privateMap) SetKey(_ context.Context, key string, value []byte) diag.Diagnostics {
	p[key] = value
	return nil
}

func TestPrivateStateFormat(t *testing.T) {
	t.Parallel()
	var diags diag.Diagnostics
	private := privateMap{ownershipKey: []byte(`{"id":"x"}`)}
	for range 2 {
		loadOwnership(t.Context(), private, nil, &diags).save(t.Context(), private, &diags)
		if got := string(private[ownershipKey]); diags.HasError() || !strings.HasPrefix(got, `{"format":1,"id":"x"`) {
			t.Fatalf("got %s, %v", got, diags)
		}
	}
	loadOwnership(t.Context(), privateMap{ownershipKey: []byte(`{"format":2,"id":7}`)}, nil, &diags)
	if !strings.Contains(fmt.Sprint(diags.Errors()), "gossip_tags has format version 2") {
		t.Errorf("a newer format gives %v", diags)
	}
}
