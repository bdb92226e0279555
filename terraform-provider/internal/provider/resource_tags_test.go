package provider

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

// tagMap returns the tags of a text such as "a=1 b=2".
func tagMap(pairs string) map[string]string {
	tags := map[string]string{}
	for pair := range strings.FieldsSeq(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		tags[key] = value
	}
	return tags
}

// checkTags checks all tags of the agent, such as "a=1 b=2".
func checkTags(agent *fakeAgent, want string) error {
	if got := agent.Tags(); !maps.Equal(got, tagMap(want)) {
		return fmt.Errorf("the tags are %v, want %s", got, want)
	}
	return nil
}

// The resource sets, repairs and deletes only its own tags. It restores those that it has replaced.
func TestTags(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetTags(tagMap("dc=east"))
	c := newCore(t, "gossip_tags", agent.Addr())
	c.applyFails(`"tags": {"dc": "west"}`, "these tags already exist with another value: dc=east")

	c.applies(toCreate, `"tags": {"role": "web", "zone": "a"}`)
	c.has(attributes{"node": "n1"})
	succeeds(t, checkTags(agent, "dc=east role=web zone=a"))

	agent.SetTags(tagMap("dc=east role=db new=x"))
	c.applies(toUpdate, `"tags": {"role": "web", "zone": "a"}`)
	succeeds(t, checkTags(agent, "dc=east role=web zone=a new=x"))

	c.applies(toUpdate, `"tags": {"role": "db"}`)
	succeeds(t, checkTags(agent, "dc=east role=db new=x"))

	c.applies(toUpdate, `"tags": {"role": "db", "dc": "west"}, "overwrite": true`)
	succeeds(t, checkTags(agent, "dc=west role=db new=x"))

	c.imports("n1:role,dc", "overwrite")
	_, errs := c.tryImport("other")
	wantError(t, errs, "the agent at this address is n1, not other")

	c.destroys()
	succeeds(t, checkTags(agent, "dc=east new=x"))
}

func TestTagsRefused(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetTags(map[string]string{"big": strings.Repeat("x", 400)})
	c := newCore(t, "gossip_tags", agent.Addr())
	ofSize := func(n int) string { return `"tags": {"a": "` + strings.Repeat("y", n) + `"}` }

	c.planFails(`"tags": {}`, "at least 1")
	c.planFails(`"tags": {"a=b": "1"}`, "separates key and value")
	c.planFails(ofSize(600), "but the limit for all tags of a node is 512")
	c.applyFails(ofSize(200), "Encoded length of tags exceeds limit of 512 bytes")
	c.applyFails(`"tags": {"a": "1"}, "node": "n2"`, "the agent at this address is n1, not n2")
}

// A tag with the value null counts as absent.
func TestTagsWithNull(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	c := newCore(t, "gossip_tags", agent.Addr())
	c.applies(toCreate, `"tags": {"role": "web", "zone": "a"}`)
	c.applies(toUpdate, `"tags": {"role": "web", "zone": null}`)
	c.applies(noChange, `"tags": {"role": "web", "dc": null}`)
	succeeds(t, checkTags(agent, "role=web"))

	c.applies(toUpdate, `"tags": {"zone": null}`)
	succeeds(t, checkTags(agent, ""))
}
