package provider

import (
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// This file has the steps of tests with one resource or data source. Their arguments are the fields
// of a JSON object.

// fields joins lists of arguments, which may be empty.
func fields(lists ...string) string {
	return strings.Join(slices.DeleteFunc(lists, func(list string) bool { return list == "" }), ", ")
}

// effect is what a plan does with a resource.
type effect string

const (
	noChange  effect = "no change"
	toCreate  effect = "a creation"
	toUpdate  effect = "an update"
	toReplace effect = "a replacement"
)

func effectOf(actions []step) effect {
	for _, a := range actions {
		switch {
		case a.create && a.destroy:
			return toReplace
		case a.create:
			return toCreate
		case !a.destroy:
			return toUpdate
		}
	}
	return noChange
}

// fromJSON returns a configuration with one resource.
func (c *core) fromJSON(arguments string) map[string]block {
	c.t.Helper()
	value, err := tftypes.ValueFromJSONWithOpts([]byte(arguments), schemas(c.t).ResourceSchemas[c.kind].ValueType(), tftypes.ValueFromJSONOpts{})
	if err != nil {
		c.t.Fatal(err)
	}
	var b block
	if err := value.As(&b.arguments); err != nil {
		c.t.Fatal(err)
	}
	return map[string]block{"this": b}
}

// tryPlan validates and plans a resource. It returns the changes, or the errors.
func (c *core) tryPlan(arguments string) ([]step, string) {
	c.t.Helper()
	resp, err := newServed(c.t).server.ValidateResourceConfig(c.t.Context(), &tfprotov6.ValidateResourceConfigRequest{
		TypeName: c.kind, Config: jsonConfig(arguments),
		ClientCapabilities: &tfprotov6.ValidateResourceConfigClientCapabilities{WriteOnlyAttributesAllowed: true},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	var errs strings.Builder
	if c.failed(resp.Diagnostics, &errs) {
		return nil, errs.String()
	}
	return c.planAll(c.fromJSON("{" + arguments + "}"))
}

// plans expects a plan with this effect, and returns its changes.
func (c *core) plans(want effect, arguments string) []step {
	c.t.Helper()
	actions, errs := c.tryPlan(arguments)
	if got := effectOf(actions); errs != "" || got != want {
		c.t.Fatalf("%s: the plan has %s and the errors %q, want %s", arguments, got, errs, want)
	}
	return actions
}

// applies expects a plan with this effect, a successful apply, and then a plan without a change.
func (c *core) applies(want effect, arguments string) {
	c.t.Helper()
	if errs := c.applyPlan(c.plans(want, arguments)); errs != "" {
		c.t.Fatalf("%s: %s", arguments, errs)
	}
	if actions, errs := c.planAll(c.fromJSON("{" + arguments + "}")); errs != "" || len(actions) > 0 {
		c.t.Fatalf("%s: the next plan has %s and the errors %q", arguments, effectOf(actions), errs)
	}
}

// planFails expects an error with this text before anything is applied.
func (c *core) planFails(arguments, want string) {
	c.t.Helper()
	_, errs := c.tryPlan(arguments)
	wantError(c.t, errs, want)
}

// applyFails expects a successful plan, and then an error with this text.
func (c *core) applyFails(arguments, want string) {
	c.t.Helper()
	actions, errs := c.tryPlan(arguments)
	if errs != "" {
		c.t.Fatalf("%s: %s", arguments, errs)
	}
	wantError(c.t, c.applyPlan(actions), want)
}

// destroys expects that the destruction of the resource can be planned and applied.
func (c *core) destroys() {
	c.t.Helper()
	s, old := c.configure(), c.state["this"]
	none := c.dynamic(s, tftypes.NewValue(c.block(s), nil))
	resp, err := s.server.PlanResourceChange(c.t.Context(), &tfprotov6.PlanResourceChangeRequest{
		TypeName: c.kind, PriorState: c.dynamic(s, old.value), PriorPrivate: old.private, Config: none, ProposedNewState: none,
	})
	if err != nil || hasError(resp.Diagnostics) {
		c.t.Fatal(err, said(resp.Diagnostics))
	}

	if errs := c.apply(nil); errs != "" || len(c.state) > 0 {
		c.t.Fatalf("got the errors %q, and the state %v", errs, c.state)
	}
}

// tryImport imports and reads an object. It returns the object, or the errors.
func (c *core) tryImport(id string) (object, string) {
	c.t.Helper()
	s := c.configure()
	resp, err := s.server.ImportResourceState(c.t.Context(), &tfprotov6.ImportResourceStateRequest{TypeName: c.kind, ID: id})
	if err != nil {
		c.t.Fatal(err)
	}
	var errs strings.Builder
	if c.failed(resp.Diagnostics, &errs) {
		return object{}, errs.String()
	}

	imported := resp.ImportedResources[0]
	read, _ := c.read(s, object{value: c.decode(s, imported.State), private: imported.Private}, &errs)
	return read, errs.String()
}

// imports expects that an import has the attributes of the state, apart from the ignored ones.
func (c *core) imports(id string, ignored ...string) {
	c.t.Helper()
	imported, errs := c.tryImport(id)
	if errs != "" {
		c.t.Fatal(errs)
	}
	got, want := flatten(c.t, imported.value), flatten(c.t, c.state["this"].value)
	for _, name := range ignored {
		delete(got, name)
		delete(want, name)
	}
	if !maps.Equal(got, want) {
		c.t.Errorf("the import has %v, want %v", got, want)
	}
}

// has expects these attributes in the state.
func (c *core) has(want attributes) {
	c.t.Helper()
	flatten(c.t, c.state["this"].value).expect(c.t, want)
}

// hides expects that the state has none of the secrets.
func (c *core) hides(secrets ...string) {
	c.t.Helper()
	saved := fmt.Sprint(flatten(c.t, c.state["this"].value), string(c.state["this"].private))
	for _, secret := range secrets {
		if strings.Contains(saved, secret) {
			c.t.Errorf("the state has %q: %s", secret, saved)
		}
	}
}

// serveWith returns a provider with these arguments.
func serveWith(t *testing.T, arguments string) served {
	t.Helper()
	s := newServed(t)
	if complaint := s.tryConfigure(arguments); complaint != "" {
		t.Fatal(complaint)
	}
	return *s
}

// reads expects that a data source has these attributes, and returns all.
func (s served) reads(name, arguments string, want attributes) attributes {
	s.t.Helper()
	values, complaint := s.tryRead(name, arguments)
	if values == nil {
		s.t.Fatalf("%s: %s", arguments, complaint)
	}
	got := flatten(s.t, tftypes.NewValue(s.schemas.DataSourceSchemas[name].ValueType(), values))
	got.expect(s.t, want)
	return got
}

// readFails expects that a data source has an error with this text.
func (s served) readFails(name, arguments, want string) {
	s.t.Helper()
	values, complaint := s.tryRead(name, arguments)
	if values != nil {
		s.t.Fatalf("%s: got no error, want %q", arguments, want)
	}
	wantError(s.t, complaint, want)
}

// wantError expects a text in errors, without regard to case and line breaks.
func wantError(t *testing.T, errs, want string) {
	t.Helper()
	plain := func(s string) string { return strings.ToLower(strings.Join(strings.Fields(s), " ")) }
	if !strings.Contains(plain(errs), plain(want)) {
		t.Fatalf("the errors are %q, want %q", errs, want)
	}
}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// attributes are values by their path, such as "members.0.tags.role". "members.#" is the number of
// elements of a list, set or map.
type attributes map[string]string

// absent is the value of an attribute that is null.
const absent = "(null)"

func flatten(t *testing.T, value tftypes.Value) attributes {
	t.Helper()
	all := attributes{}
	for name, v := range valueAs[map[string]tftypes.Value](t, value) {
		all.add(t, name, v)
	}
	return all
}

func (a attributes) add(t *testing.T, path string, v tftypes.Value) {
	t.Helper()
	switch kind := v.Type(); {
	case v.IsNull():
	case kind.Is(tftypes.String):
		a[path] = valueAs[string](t, v)
	case kind.Is(tftypes.Number):
		a[path] = valueAs[*big.Float](t, v).String()
	case kind.Is(tftypes.Bool):
		a[path] = strconv.FormatBool(valueAs[bool](t, v))
	case kind.Is(tftypes.List{}), kind.Is(tftypes.Set{}):
		list := valueAs[[]tftypes.Value](t, v)
		a[path+".#"] = strconv.Itoa(len(list))
		for i, element := range list {
			a.add(t, fmt.Sprint(path, ".", i), element)
		}
	default:
		fields := valueAs[map[string]tftypes.Value](t, v)
		a[path+".#"] = strconv.Itoa(len(fields))
		for name, field := range fields {
			a.add(t, path+"."+name, field)
		}
	}
}

func (a attributes) expect(t *testing.T, want attributes) {
	t.Helper()
	for path, value := range want {
		got, ok := a[path]
		if !ok {
			got = absent
		}
		if got != value {
			t.Errorf("%s is %q, want %q", path, got, value)
		}
	}
}
