package provider

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/api"
)

// BecomeOurs makes the agent behave like a gossip agent: it returns these receipts, and reports its
// primary key.
func (a *fakeAgent) BecomeOurs(receipts ...api.EventReceipt) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ours, a.receipts = true, receipts
}

// SetConfidence sets the reliability of the member list that the agent reports.
func (a *fakeAgent) SetConfidence(c api.Confidence) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.doubt = &c
}

// SetKeys enables encryption. keys is the number of nodes that have each key.
func (a *fakeAgent) SetKeys(nodes int, primary string, keys map[string]int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.nodes, a.primary, a.keys = nodes, primary, maps.Clone(keys)
}

// Keys returns the number of nodes that have each key, and the primary key.
func (a *fakeAgent) Keys() (keys map[string]int, primary string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.keys), a.primary
}

// RefuseKeys makes nodes reject new keys, for the given reasons.
func (a *fakeAgent) RefuseKeys(reasons map[string]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.keyErrors = maps.Clone(reasons)
}

// RiskKeys makes the agent report these nodes before and after each key change.
func (a *fakeAgent) RiskKeys(risks ...api.KeyRisk) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.keyRisks = risks
}

func (a *fakeAgent) checkKey(r api.CheckKeyRequest) []api.KeyRisk {
	risks := slices.Clone(a.keyRisks)
	if r.Command == api.CommandInstallKey && a.keys[r.Key] < a.nodes {
		risks = append(risks, api.KeyRisk{Member: "n3", Reason: api.KeyMissing, Text: "does not have the key"})
	}
	return risks
}

// Mute makes one node execute the next n key requests without responding.
func (a *fakeAgent) Mute(n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mute = n
}

// Answer sets the responses to queries.
func (a *fakeAgent) Answer(f func(api.QueryRequest) map[string]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.answers = f
}

// SetCoordinates sets the network coordinates.
func (a *fakeAgent) SetCoordinates(coords map[string]api.Coordinate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.coords = maps.Clone(coords)
}

// SetTags sets the tags of the agent.
func (a *fakeAgent) SetTags(tags map[string]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.setTags(tags)
}

// Tags returns the tags of the agent.
func (a *fakeAgent) Tags() map[string]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, m := range a.members {
		if m.Name == a.name {
			return maps.Clone(m.Tags)
		}
	}
	return nil
}

func (a *fakeAgent) setTags(tags map[string]string) {
	a.members = slices.Clone(a.members)
	for i := range a.members {
		if a.members[i].Name == a.name {
			a.members[i].Tags = maps.Clone(tags)
		}
	}
}

// retag changes the tags, or returns an error text.
func (a *fakeAgent) retag(r api.TagsRequest) string {
	for _, m := range a.members {
		if m.Name != a.name {
			continue
		}
		tags := maps.Clone(m.Tags)
		if tags == nil {
			tags = map[string]string{}
		}
		for _, key := range r.DeleteTags {
			delete(tags, key)
		}
		maps.Copy(tags, r.Tags)
		size := 0
		for key, value := range tags {
			size += len(key) + len(value) + 2
		}
		if size > 512 {
			return "Encoded length of tags exceeds limit of 512 bytes"
		}
		a.setTags(tags)
	}
	return ""
}

func (a *fakeAgent) query(r api.QueryRequest) []any {
	a.requests.Queries = append(a.requests.Queries, r)
	var records []any
	if a.answers != nil {
		for node, answer := range a.answers(r) {
			records = append(records, api.QueryRecord{Type: api.QueryRecordResponse, From: node, Payload: []byte(answer)})
		}
	}
	return append(records, api.QueryRecord{Type: api.QueryRecordDone})
}

func (a *fakeAgent) changeKey(command, key, text string) (string, api.KeyResponse) {
	response := api.KeyResponse{Messages: map[string]string{}, NumNodes: a.nodes, NumResp: a.nodes}
	if text != "" {
		return text, response
	}
	if a.keys == nil {
		response.NumNodes, response.NumResp, response.NumErr = 1, 1, 1
		response.Messages[a.name] = "No keyring to modify (encryption not enabled)"
		return "1/1 nodes reported failure", response
	}
	fail := func(reasons map[string]string) (string, api.KeyResponse) {
		response.Messages, response.NumErr = reasons, len(reasons)
		return fmt.Sprintf("%d/%d nodes reported failure", len(reasons), a.nodes), response
	}
	if command != api.CommandListKeys {
		a.requests.KeyChanges = append(a.requests.KeyChanges, command+" "+key)
	}
	switch command {
	case api.CommandInstallKey:
		a.keys[key] = max(a.keys[key], a.nodes-len(a.keyErrors))
		if len(a.keyErrors) > 0 {
			return fail(a.keyErrors)
		}
	case api.CommandUseKey:
		a.primary = key
	case api.CommandRemoveKey:
		if key == a.primary {
			return fail(map[string]string{a.name: "removing the primary key is not allowed"})
		}
		delete(a.keys, key)
	case api.CommandListKeys:
		response.Keys = a.keys
		if a.ours {
			response.PrimaryKeys = map[string]int{a.primary: a.nodes}
		}
	}
	if a.mute > 0 {
		a.mute--
		response.NumResp--
		return fmt.Sprintf("%d/%d nodes reported success", response.NumResp, a.nodes), response
	}
	return "", response
}

// answering sets the responses of members to queries.
func answering(agent *fakeAgent, answers map[string]string) {
	agent.Answer(func(api.QueryRequest) map[string]string { return answers })
}
