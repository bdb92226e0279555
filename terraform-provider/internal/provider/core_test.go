package provider

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// core replaces Terraform for one type of resource: it reads, plans, plans again during apply,
// and destroys and creates in any order. It takes milliseconds, Terraform takes seconds.
// Like Terraform, it rejects a plan that contradicts the configuration, and a result that
// contradicts the plan. endtoend_tags_test.go runs some of the same sequences with Terraform.
type core struct {
	t        *testing.T
	kind     string
	address  string
	settings string // the other arguments of the provider block, as JSON fields; by default noRetries
	handover time.Duration
	rand     *rand.Rand
	state    map[string]object // by address of the resource
	deposed  []object          // replaced, and not destroyed yet
	warnings strings.Builder
	ctx      context.Context // of the changes of an apply; by default that of the test
	// afterPlan runs once, between the next plan and its apply.
	afterPlan func()
	// interrupted ends the next apply before some of its changes, as Ctrl-C does.
	interrupted bool
	// overlap starts all changes of an apply at once. Their order is then not repeatable.
	overlap bool
}

type object struct {
	value   tftypes.Value
	private []byte
	tainted bool
	config  tftypes.Value // of a planned object
	replace bool          // the provider requires that
}

// block is a resource in a configuration.
type block struct {
	arguments map[string]tftypes.Value
	replace   bool // as -replace asks
	before    bool // create_before_destroy
}

// step is one change of an apply.
type step struct {
	name            string
	block           block
	create, destroy bool
	old             object
}

func newCore(t *testing.T, kind, address string) *core {
	return &core{t: t, kind: kind, address: address, rand: rand.New(rand.NewPCG(1, 2)), state: map[string]object{}}
}

// noRetries in the provider block makes failures quick.
const noRetries = `"retry": {"max": 0}`

// configure starts a provider, as Terraform does for planning and again for applying.
func (c *core) configure() served {
	s := served{t: c.t, server: providerserver.NewProtocol6(&gossipProvider{version: "test", handover: c.handover})()}
	config := jsonConfig(fmt.Sprintf(`"address": %q, %s`, c.address, cmp.Or(c.settings, noRetries)))
	if complaint := s.setUp(config); complaint != "" {
		c.t.Fatal(complaint)
	}
	return s
}

func (c *core) block(s served) tftypes.Object {
	object, ok := s.schemas.ResourceSchemas[c.kind].ValueType().(tftypes.Object)
	if !ok {
		c.t.Fatal("the schema is of no object")
	}
	return object
}

func (c *core) dynamic(s served, value tftypes.Value) *tfprotov6.DynamicValue {
	v, err := tfprotov6.NewDynamicValue(c.block(s), value)
	if err != nil {
		c.t.Fatal(err)
	}
	return &v
}

func (c *core) decode(s served, value *tfprotov6.DynamicValue) tftypes.Value {
	v, err := value.Unmarshal(c.block(s))
	if err != nil {
		c.t.Fatal(err)
	}
	return v
}

// failed stores warnings and returns errors.
func (c *core) failed(diagnostics []*tfprotov6.Diagnostic, errs *strings.Builder) bool {
	bad := false
	titles := map[string]bool{}
	for _, d := range diagnostics {
		if d.Severity == tfprotov6.DiagnosticSeverityError {
			bad = true
			errs.WriteString(d.Summary + ": " + d.Detail + "\n")
		} else {
			if titles[d.Summary] {
				c.t.Errorf("Terraform would hide the second warning %q", d.Summary)
			}
			titles[d.Summary] = true
			c.warnings.WriteString(d.Summary + ": " + d.Detail + "\n")
		}
	}
	return bad
}

// plan plans a resource from its state, which may be null. It returns the arguments that Terraform
// would send to apply it.
func (c *core) plan(s served, prior tftypes.Value, private []byte, b block, errs *strings.Builder) (planned object, ok bool) {
	kind := c.block(s)
	config, proposed, old := map[string]tftypes.Value{}, map[string]tftypes.Value{}, map[string]tftypes.Value{}
	if !prior.IsNull() {
		if err := prior.As(&old); err != nil {
			c.t.Fatal(err)
		}
	}
	for _, attribute := range s.schemas.ResourceSchemas[c.kind].Block.Attributes {
		value, set := b.arguments[attribute.Name]
		if !set {
			value = tftypes.NewValue(kind.AttributeTypes[attribute.Name], nil)
		}
		config[attribute.Name], proposed[attribute.Name] = value, value
		if was, exists := old[attribute.Name]; exists && value.IsNull() && attribute.Computed {
			proposed[attribute.Name] = was
		}
	}
	for _, nested := range s.schemas.ResourceSchemas[c.kind].Block.BlockTypes {
		value, set := b.arguments[nested.TypeName]
		if !set {
			value = tftypes.NewValue(nested.ValueType(), nil)
		}
		config[nested.TypeName], proposed[nested.TypeName] = value, value
	}
	resp, err := s.server.PlanResourceChange(c.t.Context(), &tfprotov6.PlanResourceChangeRequest{
		TypeName: c.kind, PriorState: c.dynamic(s, prior), PriorPrivate: private,
		Config: c.dynamic(s, tftypes.NewValue(kind, config)), ProposedNewState: c.dynamic(s, tftypes.NewValue(kind, proposed)),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	if c.failed(resp.Diagnostics, errs) {
		return planned, false
	}
	planned = object{value: c.decode(s, resp.PlannedState), private: resp.PlannedPrivate, config: tftypes.NewValue(kind, config)}

	// Terraform ignores a demand for a replacement if the attribute that it names has not changed.
	planned.replace = slices.ContainsFunc(resp.RequiresReplace, func(path *tftypes.AttributePath) bool {
		name, _ := path.NextStep().(tftypes.AttributeName)
		return !attributeOf(c.t, planned, string(name)).Equal(old[string(name)])
	})
	c.checkPlan(s, old, planned)
	return planned, true
}

// checkPlan checks that a plan has each argument as configured. If both the configuration and the
// state have a value, it may also keep the latter. Nested arguments are not checked.
func (c *core) checkPlan(s served, old map[string]tftypes.Value, planned object) {
	for _, attribute := range s.schemas.ResourceSchemas[c.kind].Block.Attributes {
		if attribute.Computed || attribute.WriteOnly || attribute.NestedType != nil {
			continue
		}
		got := attributeOf(c.t, planned, attribute.Name)
		want := attributeOf(c.t, object{value: planned.config}, attribute.Name)
		kept := !want.IsNull() && !got.IsNull() && got.Equal(old[attribute.Name])
		if !kept && !got.Equal(want) {
			c.t.Errorf("%s is planned as %v, but configured as %v", attribute.Name, got, want)
		}
	}
}

// checkResult checks that a change has kept what its plan has shown, and has left nothing unknown.
func (c *core) checkResult(planned, result object) {
	for name, want := range valueAs[map[string]tftypes.Value](c.t, planned.value) {
		got := attributeOf(c.t, result, name)
		if !got.IsFullyKnown() || want.IsFullyKnown() && !got.Equal(want) {
			c.t.Errorf("%s is %v, but was planned as %v", name, got, want)
		}
	}
}

// planAll refreshes the state, and plans a configuration in any order. It returns the changes, or
// the errors.
func (c *core) planAll(blocks map[string]block) ([]step, string) {
	c.t.Helper()
	var errs strings.Builder
	s := c.configure()
	none := tftypes.NewValue(c.block(s), nil)

	var actions []step
	names := slices.Sorted(maps.Keys(blocks))
	for name := range c.state {
		if _, ok := blocks[name]; !ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	c.rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for i, old := range c.deposed {
		if refreshed, ok := c.read(s, old, &errs); ok && !refreshed.value.IsNull() {
			c.deposed[i] = refreshed
		}
	}
	for _, old := range c.deposed {
		actions = append(actions, step{destroy: true, old: old})
	}
	for _, name := range names {
		old, exists := c.state[name]
		if exists {
			var ok bool
			if old, ok = c.read(s, old, &errs); !ok {
				continue
			}
			c.state[name] = old
			if exists = !old.value.IsNull(); !exists {
				delete(c.state, name)
			}
		}
		b, configured := blocks[name]
		if !configured {
			if exists {
				actions = append(actions, step{name: name, destroy: true, old: old})
			}
			continue
		}
		prior := object{value: none}
		if exists && !old.tainted {
			prior = old
		}
		planned, ok := c.plan(s, prior.value, prior.private, b, &errs)
		switch {
		case !ok:
		case !exists:
			actions = append(actions, step{name: name, block: b, create: true})
		case b.replace || old.tainted || planned.replace:
			if !old.tainted {
				planned, _ = c.plan(s, none, planned.private, b, &errs)
			}
			if !b.before { // the deletion gets the private state of the planned creation
				old.private = planned.private
			}
			actions = append(actions, step{name: name, block: b, create: true, destroy: true, old: old})
		case !planned.value.Equal(prior.value):
			actions = append(actions, step{name: name, block: b, old: old})
		}
	}
	return actions, errs.String()
}

// apply applies a configuration. It returns the errors, or "" after a success.
func (c *core) apply(blocks map[string]block) string {
	c.t.Helper()
	actions, errs := c.planAll(blocks)
	if errs != "" {
		return errs
	}
	return c.applyPlan(actions)
}

// applyPlan makes the changes with a new provider, and in any order. It returns the errors.
func (c *core) applyPlan(actions []step) string {
	c.t.Helper()
	if c.afterPlan != nil {
		c.afterPlan()
		c.afterPlan = nil
	}

	var errs strings.Builder
	c.rand.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })
	c.deposed = nil
	var started []step
	for _, a := range actions {
		if !c.interrupted || c.rand.IntN(2) > 0 {
			started = append(started, a)
			continue
		}
		if a.name == "" {
			c.deposed = append(c.deposed, a.old)
		}
		errs.WriteString("interrupted\n")
	}
	c.interrupted = false
	c.schedule(c.configure(), started, &errs)
	return errs.String()
}

// schedule runs the steps of an apply. Without overlap, c.rand chooses the step that makes the next
// call to the provider, so a seed always gives the same order.
func (c *core) schedule(s served, actions []step, errs *strings.Builder) {
	var mu sync.Mutex // for state, errs and warnings
	if c.overlap {
		var all sync.WaitGroup
		for _, a := range actions {
			all.Go(func() { c.act(s, a, &mu, errs, func() {}) })
		}
		all.Wait()
		return
	}
	var running []func() (struct{}, bool)
	for _, a := range actions {
		resume, stop := iter.Pull(func(yield func(struct{}) bool) {
			c.act(s, a, &mu, errs, func() { yield(struct{}{}) })
		})
		defer stop()
		running = append(running, resume)
	}
	parallelism := []int{1, 10, 10}[c.rand.IntN(3)]
	for len(running) > 0 {
		i := c.rand.IntN(min(parallelism, len(running)))
		if _, more := running[i](); !more {
			running = slices.Delete(running, i, i+1)
		}
	}
}

func (c *core) read(s served, old object, errs *strings.Builder) (object, bool) {
	resp, err := s.server.ReadResource(c.t.Context(), &tfprotov6.ReadResourceRequest{
		TypeName: c.kind, CurrentState: c.dynamic(s, old.value), Private: old.private,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	if c.failed(resp.Diagnostics, errs) {
		return old, false
	}
	return object{value: c.decode(s, resp.NewState), private: resp.Private, tainted: old.tainted}, true
}

// act runs one step. It calls pause where other steps may come between its calls to the provider.
func (c *core) act(s served, a step, mu *sync.Mutex, errs *strings.Builder, pause func()) {
	none := tftypes.NewValue(c.block(s), nil)
	depose := a.create && a.destroy && a.block.before
	if a.destroy && !depose {
		if !c.change(s, a.name, a.old, object{value: none}, mu, errs) {
			return
		}
		pause()
	}
	if !a.destroy || a.create {
		prior := a.old
		if a.create {
			prior = object{value: none}
		}
		mu.Lock()
		planned, ok := c.plan(s, prior.value, prior.private, a.block, errs)
		mu.Unlock()
		pause()
		if !ok || !c.change(s, a.name, prior, planned, mu, errs) {
			mu.Lock()
			defer mu.Unlock()
			if depose && !c.state[a.name].value.Equal(a.old.value) { // otherwise the deposed object is the current one again
				c.deposed = append(c.deposed, a.old)
			}
			return
		}
	}
	if depose {
		pause()
		c.change(s, "", a.old, object{value: none}, mu, errs)
	}
}

// change applies a planned change to an object. "" is the address of a deposed object.
func (c *core) change(s served, name string, prior, planned object, mu *sync.Mutex, errs *strings.Builder) bool {
	private := planned.private
	if planned.value.IsNull() {
		private, planned.config = prior.private, planned.value
	}
	resp, err := s.server.ApplyResourceChange(cmp.Or(c.ctx, c.t.Context()), &tfprotov6.ApplyResourceChangeRequest{
		TypeName: c.kind, PriorState: c.dynamic(s, prior.value), PlannedState: c.dynamic(s, planned.value), PlannedPrivate: private,
		Config: c.dynamic(s, planned.config),
	})
	mu.Lock()
	defer mu.Unlock()
	if err != nil {
		c.t.Error(err)
		return false
	}
	bad := c.failed(resp.Diagnostics, errs)
	now := object{value: c.decode(s, resp.NewState), private: resp.Private, tainted: bad && prior.value.IsNull()}
	if !bad {
		c.checkResult(planned, now)
	}
	switch {
	case name == "" && !now.value.IsNull():
		c.deposed = append(c.deposed, now)
	case name == "":
	case now.value.IsNull():
		if !(bad && prior.value.IsNull() && !c.state[name].value.IsNull()) {
			delete(c.state, name)
		}
	default:
		c.state[name] = now
	}
	return !bad
}
