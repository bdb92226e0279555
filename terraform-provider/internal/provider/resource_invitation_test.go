package provider

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/terraform-provider/internal/keyid"
)

// succeeds applies a configuration with one resource.
func (c *core) succeeds(b block) {
	c.t.Helper()
	if errs := c.apply(map[string]block{"this": b}); errs != "" {
		c.t.Fatal(errs)
	}
}

// fails applies a configuration with one resource, and expects an error with this text.
func (c *core) fails(b block, want string) {
	c.t.Helper()
	if errs := c.apply(map[string]block{"this": b}); !strings.Contains(errs, want) {
		c.t.Fatalf("the errors are %q, want %q", errs, want)
	}
}

func attributeOf(t *testing.T, o object, name string) tftypes.Value {
	t.Helper()
	var attributes map[string]tftypes.Value
	if err := o.value.As(&attributes); err != nil {
		t.Fatal(err)
	}
	return attributes[name]
}

func invitationBlock(cluster string, seeds ...any) block {
	var list []tftypes.Value
	for _, seed := range seeds {
		list = append(list, tftypes.NewValue(tftypes.String, seed))
	}
	return block{arguments: map[string]tftypes.Value{
		"cluster": text(cluster), "seeds": tftypes.NewValue(tftypes.List{ElementType: tftypes.String}, list),
	}}
}

func savedInvitation(c *core) invitation.Invitation {
	c.t.Helper()
	var saved string
	if err := attributeOf(c.t, c.state["this"], "invitation").As(&saved); err != nil {
		c.t.Fatal(err)
	}
	read, err := invitation.Parse(saved)
	if err != nil {
		c.t.Fatal(err)
	}
	return read
}

func wantInvitation(c *core, want invitation.Invitation) {
	c.t.Helper()
	type fields invitation.Invitation // prints them
	if got := savedInvitation(c); !reflect.DeepEqual(got, want) {
		c.t.Fatalf("the invitation is %v, want %v", fields(got), fields(want))
	}
}

func TestInvitationKeepsKeyAndStore(t *testing.T) {
	t.Parallel()
	c := newCore(t, "gossip_invitation", loopback.Addr(t)) // no agent
	c.succeeds(invitationBlock("prod", "a"))
	want := savedInvitation(c)

	b := invitationBlock("prod", "srv=b", nil, "c")
	c.succeeds(b)
	want.Seeds = []string{"srv=b", "c"}
	wantInvitation(c, want)

	c.fails(invitationBlock("production", "a"), "cannot be changed")
	c.fails(invitationBlock("prod", " "), "Seed 1")
	wantInvitation(c, want)
	if strings.Contains(c.warnings.String(), "new key") {
		t.Errorf("the key has not changed: %s", &c.warnings)
	}

	b.arguments["key"] = text(oldKey)
	c.succeeds(b)
	want.Key, _ = base64.StdEncoding.DecodeString(oldKey)
	wantInvitation(c, want)
	if !strings.Contains(c.warnings.String(), "only if the cluster has the new key") {
		t.Errorf("the warnings are %q", &c.warnings)
	}
	delete(b.arguments, "key")
	c.succeeds(b)
	wantInvitation(c, want)

	// An unknown key_id would replace a gossip_key that depends on it.
	var errs strings.Builder
	planned, _ := c.plan(c.configure(), c.state["this"].value, nil, invitationBlock("prod", tftypes.UnknownValue), &errs)
	id, _ := keyid.Of(oldKey)
	if planned.replace || attributeOf(t, planned, "invitation").IsKnown() || !attributeOf(t, planned, "key_id").Equal(text(id)) {
		t.Errorf("with unknown seeds, the plan is %v: %s", planned, &errs)
	}

	b.replace, b.before = true, true
	c.succeeds(b)
	if got := savedInvitation(c); got.Store == want.Store || reflect.DeepEqual(got.Key, want.Key) {
		t.Error("-replace has kept the store ID or the key")
	}
}

func TestInvitationImport(t *testing.T) {
	t.Parallel()
	want, err := invitation.New("prod", []string{"a"})
	if err != nil {
		t.Fatal(err)
	}
	secret, err := want.Encode()
	if err != nil {
		t.Fatal(err)
	}
	c := newCore(t, "gossip_invitation", loopback.Addr(t))
	load := func(id string) string {
		s := c.configure()
		resp, err := s.server.ImportResourceState(t.Context(), &tfprotov6.ImportResourceStateRequest{TypeName: c.kind, ID: id})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range resp.ImportedResources {
			c.state["this"] = object{value: c.decode(s, r.State)}
		}
		return said(resp.Diagnostics)
	}
	file := func(content string) string {
		path := filepath.Join(t.TempDir(), "invitation")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for id, cause := range map[string]string{secret: "path of a file", file(secret[:60]): "cut off", file("") + "x": "invitationx"} {
		if got := load(id); !strings.Contains(got, cause) || strings.Contains(got, secret[:60]) {
			t.Errorf("the error is %q, want %q without the invitation", got, cause)
		}
	}
	if errs := load(file(fmt.Sprintf("\ufeff%s\r\n", secret))); errs != "" {
		t.Fatal(errs)
	}
	imported := c.state["this"].value
	if c.succeeds(invitationBlock("prod", "a")); !c.state["this"].value.Equal(imported) {
		t.Error("the apply after the import has changed the resource")
	}
	c.succeeds(invitationBlock("prod", "b"))
	want.Seeds = []string{"b"}
	wantInvitation(c, want)
	if !attributeOf(t, c.state["this"], "imported").Equal(tftypes.NewValue(tftypes.Bool, true)) {
		t.Error("the invitation does not count as imported")
	}
}
