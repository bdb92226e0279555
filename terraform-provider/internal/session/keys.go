package session

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/terraform-provider/internal/keyid"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// ErrEncryptionOff reports that the agent has no keyring.
var ErrEncryptionOff = errors.New("gossip is not encrypted")

// ErrKeyInUse reports that nodes encrypt with the key.
var ErrKeyInUse = errors.New("the key is a primary key, which nodes encrypt with")

// ErrNoSuchKey reports that no node has a key with this fingerprint.
var ErrNoSuchKey = errors.New("no node has the key")

// Keyring contains the keys of all nodes. The maps use fingerprints as keys.
type Keyring struct {
	Nodes   int            // number of nodes
	Keys    map[string]int // number of nodes that have the key
	Primary map[string]int // number of nodes that encrypt with the key; empty for Serf agents
	// Missing lists the nodes that do not have the key, or whose keys are unknown because they have
	// failed.
	Missing map[string][]api.KeyRisk
	secrets map[string]string // the keys themselves, in base64
}

// Complete reports whether all nodes have the key. A failed node counts as having it if the key was
// complete before.
func (k Keyring) Complete(id string, wasComplete bool) bool {
	lacksKey := func(r api.KeyRisk) bool { return r.Reason != api.KeyMemberAbsent || !wasComplete }
	return k.Keys[id] >= k.Nodes && !slices.ContainsFunc(k.Missing[id], lacksKey)
}

// HasAbsent reports whether the keys of a node are unknown because it has failed.
func (k Keyring) HasAbsent() bool {
	for _, risks := range k.Missing {
		if slices.ContainsFunc(risks, func(r api.KeyRisk) bool { return r.Reason == api.KeyMemberAbsent }) {
			return true
		}
	}
	return false
}

// CommonPrimary returns the primary key if all nodes have the same one and the agent reports it.
func (k Keyring) CommonPrimary() (id string, ok bool) {
	for id = range k.Primary {
		return id, len(k.Primary) == 1
	}
	return "", false
}

// NodesError lists the nodes on which a key operation failed. It succeeded on the others.
type NodesError struct {
	Done, Nodes int
	Reasons     map[string]string // by node name, without nodes that did not respond
}

// KeyRisksError lists the nodes that did not get a key, or that a change would lock out of the
// cluster.
type KeyRisksError struct {
	Command string // after api.CommandInstallKey, the other nodes have the key; after other commands, nothing was changed
	Risks   []api.KeyRisk
}

func (e *KeyRisksError) Error() string {
	text := "nothing was changed, because these nodes would lose contact with the cluster:"
	if e.Command == api.CommandInstallKey {
		text = "these nodes do not have the key:"
	}
	return text + RiskLines(e.Risks)
}

// RiskLines returns a line for each node.
func RiskLines(risks []api.KeyRisk) string {
	var b strings.Builder
	for _, r := range risks {
		fmt.Fprintf(&b, "\n  - %s: %s", r.Member, r.Text)
	}
	return b.String()
}

// unresponsive returns the number of nodes that did not respond.
func (e *NodesError) unresponsive() int { return e.Nodes - e.Done - len(e.Reasons) }

func (e *NodesError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "the key operation succeeded on %d of %d nodes", e.Done, e.Nodes)
	nodes := make([]string, 0, len(e.Reasons))
	for node := range e.Reasons {
		nodes = append(nodes, node)
	}
	slices.Sort(nodes)
	for _, node := range nodes {
		fmt.Fprintf(&b, "\n  - %s: %s", node, e.Reasons[node])
	}
	if unresponsive := e.unresponsive(); unresponsive > 0 {
		fmt.Fprintf(&b, "\n  - %d did not respond", unresponsive)
	}
	return b.String()
}

// Keyring reads the keys of all nodes.
func (a *Agent) Keyring(ctx context.Context) (Keyring, error) {
	var ring Keyring
	err := a.read(ctx, "list the keys", func(ctx context.Context, c *client.Client) (err error) {
		if ring, err = listKeys(ctx, c); err != nil {
			return err
		}

		// The list says only how many nodes have each key. To get the names of those that lack it,
		// ask the agent to check an installation of the key, which changes nothing.
		ring.Missing = map[string][]api.KeyRisk{}
		for id, key := range ring.secrets {
			risks, err := c.CheckKey(ctx, api.CommandInstallKey, key)
			if errors.Is(err, client.ErrUnsupported) || errors.Is(err, client.ErrAuth) {
				return err
			}
			if err != nil { // with a Serf agent, no node has responded in time
				return keyError(api.KeyResponse{NumNodes: ring.Nodes}, err)
			}
			if len(risks) > 0 {
				ring.Missing[id] = risks
			}
		}
		return nil
	})
	return ring, err
}

// HasKey reports whether a node that responds has the key, and whether one encrypts with it. It does
// not wait for the others.
func (a *Agent) HasKey(ctx context.Context, id string) (found, primary bool, err error) {
	err = a.read(ctx, "list the keys", func(ctx context.Context, c *client.Client) error {
		ring, err := listKeys(ctx, c)
		found = ring.Keys[id] > 0
		primary = ring.Primary[id] > 0
		if len(ring.Keys) > 0 {
			return nil
		}
		return err
	})
	return found, primary, err
}

// PrimaryKeys returns how many nodes of the cluster with this name encrypt with each key. It ignores
// nodes that do not respond, and tries only once.
func (a *Agent) PrimaryKeys(ctx context.Context, cluster string) (nodes map[string]int, err error) {
	err = a.tryInCluster(ctx, "list the keys", cluster, func(ctx context.Context, c *client.Client) error {
		ring, err := listKeys(ctx, c)
		nodes = ring.Primary
		if len(nodes) > 0 {
			return nil
		}
		return err
	})
	return nodes, err
}

// listKeys returns the keys of the nodes that have responded, also with an error.
func listKeys(ctx context.Context, c *client.Client) (Keyring, error) {
	resp, err := c.ListKeys(ctx)
	ring := Keyring{
		Nodes:   resp.NumNodes,
		Keys:    map[string]int{},
		Primary: map[string]int{},
		secrets: map[string]string{},
	}

	for key, nodes := range resp.Keys {
		id, err := keyid.Of(key)
		if err != nil {
			continue // agents do not install invalid keys
		}
		ring.Keys[id] = nodes
		ring.secrets[id] = key
	}
	for key, nodes := range resp.PrimaryKeys {
		if id, err := keyid.Of(key); err == nil {
			ring.Primary[id] = nodes
		}
	}
	return ring, keyError(resp, err)
}

// keyError converts the response of a key operation to an error. It is not permanent if nodes did
// not respond: the agent sends a query, and responses can be late or lost.
func keyError(resp api.KeyResponse, err error) error {
	allFailed := resp.NumErr >= resp.NumResp
	for _, message := range resp.Messages {
		if strings.Contains(message, "encryption not enabled") && allFailed {
			return finalError{ErrEncryptionOff}
		}
	}

	var refusal *client.RemoteError
	if !errors.As(err, &refusal) || resp.NumNodes == 0 {
		return err
	}

	nodes := &NodesError{Done: resp.NumResp - resp.NumErr, Nodes: resp.NumNodes, Reasons: resp.Messages}
	if nodes.unresponsive() > 0 {
		return nodes
	}
	return finalError{nodes}
}

// InstallKey installs a key, in standard base64, on all nodes. After a [*NodesError] or
// [*KeyRisksError], some nodes have it.
func (a *Agent) InstallKey(ctx context.Context, key string) error {
	return a.changeKeys(ctx, "install the key", func(ctx context.Context, c *client.Client) error {
		return installKey(ctx, c, key)
	})
}

// UndoInstallKey removes a key that no node encrypts with. Unlike [Agent.RemoveKey], it reaches the
// nodes that respond even if others do not. before has the members before the installation. If one
// of them has failed since, it may keep the key, which is an error.
func (a *Agent) UndoInstallKey(ctx context.Context, key string, before membership.View) error {
	err := a.changeKeys(ctx, "remove the key", func(ctx context.Context, c *client.Client) error {
		return keyError(c.RemoveKey(ctx, key))
	})
	if err != nil {
		return err
	}

	now, err := a.View(ctx)
	for _, m := range now.Members {
		earlier, _ := before.Member(m.Name)
		if m.Status == membership.Failed && earlier.Status != membership.Failed {
			return fmt.Errorf("%s has failed during the installation", m.Name)
		}
	}
	return err
}

// installKey installs a key, and then checks that all nodes have it.
func installKey(ctx context.Context, c *client.Client, key string) error {
	if err := keyError(c.InstallKey(ctx, key)); err != nil {
		return err
	}
	const force = false
	_, err := checkKey(ctx, c, api.CommandInstallKey, key, force)
	return err
}

// checkKey returns the nodes that a key command may lock out. If this is certain for a node and
// force is not set, it returns a [*KeyRisksError].
func checkKey(ctx context.Context, c *client.Client, command, key string, force bool) ([]api.KeyRisk, error) {
	risks, err := c.CheckKey(ctx, command, key)
	if err != nil || force || !slices.ContainsFunc(risks, api.KeyRisk.Certain) {
		return risks, err
	}

	risks = slices.DeleteFunc(risks, func(r api.KeyRisk) bool { return !r.Certain() })
	err = &KeyRisksError{Command: command, Risks: risks}
	if !slices.ContainsFunc(risks, func(r api.KeyRisk) bool { return r.Reason == api.KeyMemberAbsent }) {
		err = finalError{err} // a retry helps only with failed nodes, which may come back
	}
	return nil, err
}

// UseKey makes all nodes encrypt with an installed key. If nodes would lose contact with the
// cluster, it changes nothing and returns a [*KeyRisksError]. With force, it continues and returns
// these nodes. check gets the present primary keys, if the agent reports them, and can prevent the
// change.
func (a *Agent) UseKey(
	ctx context.Context, id string, force bool, check func(ids ...string) error,
) (risks []api.KeyRisk, err error) {
	use := func(ctx context.Context, c *client.Client, ring Keyring, key string) (err error) {
		if risks, err = checkKey(ctx, c, api.CommandUseKey, key, force); err != nil {
			return err
		}
		if len(ring.Primary) > 0 {
			if err := check(slices.Collect(maps.Keys(ring.Primary))...); err != nil {
				return finalError{err}
			}
		}
		return keyError(c.UseKey(ctx, key))
	}

	err = a.changeInstalledKey(ctx, "set the primary key", id, use)
	return risks, err
}

// Reinstall installs a key that some nodes have on all nodes.
func (a *Agent) Reinstall(ctx context.Context, id string) error {
	install := func(ctx context.Context, c *client.Client, _ Keyring, key string) error {
		return installKey(ctx, c, key)
	}
	return a.changeInstalledKey(ctx, "install the key", id, install)
}

// RemoveKey removes a key from all nodes. If no node has it, it returns [ErrNoSuchKey], and for a
// primary key [ErrKeyInUse]. As in [Agent.UseKey], nodes that would lose contact with the cluster
// are an error. With force, they are only returned as risks.
func (a *Agent) RemoveKey(ctx context.Context, id string, force bool) (risks []api.KeyRisk, err error) {
	remove := func(ctx context.Context, c *client.Client, ring Keyring, key string) (err error) {
		if ring.Primary[id] > 0 {
			return finalError{ErrKeyInUse}
		}
		if risks, err = checkKey(ctx, c, api.CommandRemoveKey, key, force); err != nil {
			return err
		}

		resp, err := c.RemoveKey(ctx, key)
		for _, message := range resp.Messages {
			if strings.Contains(message, "primary key is not allowed") { // text of memberlist, in gossip and Serf agents
				return finalError{ErrKeyInUse}
			}
		}
		return keyError(resp, err)
	}

	err = a.changeInstalledKey(ctx, "remove the key", id, remove)
	return risks, err
}

// changeInstalledKey is like changeKeys, for an installed key. fn gets the keyrings and the key.
func (a *Agent) changeInstalledKey(
	ctx context.Context, op, id string, fn func(context.Context, *client.Client, Keyring, string) error,
) error {
	return a.changeKeys(ctx, op, func(ctx context.Context, c *client.Client) error {
		ring, err := listKeys(ctx, c)
		if err != nil {
			return err
		}
		key, ok := ring.secrets[id]
		if !ok {
			return finalError{ErrNoSuchKey}
		}
		return fn(ctx, c, ring, key)
	})
}

// changeKeys runs one key operation at a time. It retries after network errors and missing
// responses, since repeating a key operation is harmless.
func (a *Agent) changeKeys(ctx context.Context, op string, fn func(context.Context, *client.Client) error) error {
	a.changing.Lock()
	defer a.changing.Unlock()
	return a.read(ctx, op, fn)
}
