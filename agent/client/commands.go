package client

import (
	"context"
	"fmt"
	"regexp"
	"sort"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/pipeline"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// call sends a request and returns the response. If the agent returns an error and a response,
// both are returned.
func call[Resp any](ctx context.Context, c *Client, command string, req any) (resp Resp, err error) {
	err = c.call(ctx, command, req, &resp)
	return resp, err
}

// waitsForMembers reports whether a command waits for other members, and not only for the agent.
func waitsForMembers(command string) bool {
	switch command {
	case api.CommandJoin, api.CommandLeave, api.CommandForceLeave, api.CommandGate,
		api.CommandInstallKey, api.CommandUseKey, api.CommandRemoveKey, api.CommandListKeys, api.CommandCheckKey,
		api.CommandWhy, api.CommandDoctor, api.CommandKVStatus, api.CommandKVWatch, api.CommandKVReaders,
		api.CommandClusterFound, api.CommandRolloutStart, api.CommandRolloutStatus, api.CommandRolloutControl,
		api.CommandDeployStatus, api.CommandDeployAnnounce, api.CommandDeployLog, api.CommandDeployRetire:
		return true
	}
	return false
}

// Members lists all members, in no order, of every status.
func (c *Client) Members(ctx context.Context) ([]api.Member, error) {
	members, _, err := c.View(ctx)
	return members, err
}

// View lists all members as Members does, and returns how reliable the list is. That is nil if the
// agent does not report it, as with Serf.
func (c *Client) View(ctx context.Context) ([]api.Member, *api.Confidence, error) {
	resp, err := call[api.MembersResponse](ctx, c, api.CommandMembers, nil)
	return resp.Members, resp.Confidence, err
}

// MembersFiltered lists the members that match all filters, in no order. Serf does not group a filter
// before it anchors it, so write "(alive|left)" and not "alive|left" (Serf reference 4.4).
func (c *Client) MembersFiltered(ctx context.Context, req api.MembersFilteredRequest) ([]api.Member, error) {
	members, _, err := c.ViewFiltered(ctx, req)
	return members, err
}

// ViewFiltered is MembersFiltered, and also returns how reliable the list is, as View does.
func (c *Client) ViewFiltered(ctx context.Context, req api.MembersFilteredRequest) ([]api.Member, *api.Confidence, error) {
	// A Serf agent closes the connection on an invalid expression.
	if err := checkFilters(req); err != nil {
		return nil, nil, err
	}
	resp, err := call[api.MembersResponse](ctx, c, api.CommandMembersFiltered, req)
	return resp.Members, resp.Confidence, err
}

// checkFilters returns an error if a filter of the request is not a valid regular expression.
func checkFilters(req api.MembersFilteredRequest) error {
	check := func(what, expr string) error {
		if _, err := regexp.Compile("^(?:" + expr + ")$"); err != nil {
			return fmt.Errorf("members: the filter of %s, %q, is no regular expression: %w", what, expr, err)
		}
		return nil
	}

	if err := check("names", req.Name); err != nil {
		return err
	}
	if err := check("status", req.Status); err != nil {
		return err
	}
	for tag, expr := range req.Tags {
		if err := check("tag "+tag, expr); err != nil {
			return err
		}
	}
	return nil
}

// Join makes the agent join the cluster of the given gossip addresses and returns how many of them
// it reached; one is enough for success. With replay, the agent delivers past user events. An
// address of another cluster with its own entries is an error: see api.JoinRequest.Force.
func (c *Client) Join(ctx context.Context, addrs []string, replay bool) (int, error) {
	resp, err := c.JoinWith(ctx, api.JoinRequest{Existing: addrs, Replay: replay})
	return int(resp.Num), err
}

// JoinWith is Join, and also reports what has happened to the entries.
func (c *Client) JoinWith(ctx context.Context, req api.JoinRequest) (api.JoinResponse, error) {
	return call[api.JoinResponse](ctx, c, api.CommandJoin, req)
}

// Leave makes the agent leave the cluster and exit. It returns after the leave, which takes a second
// or more. The agent closes the connection soon after.
func (c *Client) Leave(ctx context.Context) error {
	return c.call(ctx, api.CommandLeave, nil, nil)
}

// ForceLeave marks a failed member as left; with prune, all members also forget it at once.
// An unknown name is no error.
func (c *Client) ForceLeave(ctx context.Context, node string, prune bool) error {
	return c.call(ctx, api.CommandForceLeave, api.ForceLeaveRequest{Node: node, Prune: prune}, nil)
}

// UserEvent sends a user event. With coalesce, receivers merge equal events, and skip this one after
// a newer event of its name. Name and payload together may have 512 bytes, unless the agent is
// configured otherwise.
func (c *Client) UserEvent(ctx context.Context, name string, payload []byte, coalesce bool) error {
	return c.call(ctx, api.CommandEvent, api.EventRequest{Name: name, Payload: payload, Coalesce: coalesce}, nil)
}

// UpdateTags changes the agent's own tags: it deletes those named in del, then sets those in set.
func (c *Client) UpdateTags(ctx context.Context, set map[string]string, del []string) error {
	return c.call(ctx, api.CommandTags, api.TagsRequest{Tags: set, DeleteTags: del}, nil)
}

// Stats returns the agent's statistics (Serf reference 4.6).
func (c *Client) Stats(ctx context.Context) (api.Stats, error) {
	return call[api.Stats](ctx, c, api.CommandStats, nil)
}

// Respond answers the query that arrived with this ID on a stream of the same Client.
func (c *Client) Respond(ctx context.Context, id uint64, payload []byte) error {
	return c.call(ctx, api.CommandRespond, api.RespondRequest{ID: id, Payload: payload}, nil)
}

// Coordinate returns a member's network coordinate; ok is false if the agent has none.
func (c *Client) Coordinate(ctx context.Context, node string) (coord api.Coordinate, ok bool, err error) {
	resp, err := call[api.CoordinateResponse](ctx, c, api.CommandGetCoordinate, api.CoordinateRequest{Node: node})
	return resp.Coord, resp.Ok, err
}

// Coordinates is Coordinate for many members, without a round trip for each. The result lacks the
// members for which the agent has none.
func (c *Client) Coordinates(ctx context.Context, nodes []string) (map[string]api.Coordinate, error) {
	answers, err := pipeline.Map(nodes, func(node string) (api.CoordinateResponse, error) {
		return call[api.CoordinateResponse](ctx, c, api.CommandGetCoordinate, api.CoordinateRequest{Node: node})
	})
	if err != nil {
		return nil, err
	}

	found := map[string]api.Coordinate{}
	for n, answer := range answers {
		if answer.Ok {
			found[nodes[n]] = answer.Coord
		}
	}
	return found, nil
}

// InstallKey adds a gossip key, in standard base64, to the keyring of every member. If members fail,
// the response has the reasons; the other key commands do the same.
func (c *Client) InstallKey(ctx context.Context, key string) (api.KeyResponse, error) {
	return call[api.KeyResponse](ctx, c, api.CommandInstallKey, api.KeyRequest{Key: key})
}

// UseKey makes all members encrypt with an installed key.
func (c *Client) UseKey(ctx context.Context, key string) (api.KeyResponse, error) {
	return call[api.KeyResponse](ctx, c, api.CommandUseKey, api.KeyRequest{Key: key})
}

// RemoveKey removes a key from the keyring of every member.
func (c *Client) RemoveKey(ctx context.Context, key string) (api.KeyResponse, error) {
	return call[api.KeyResponse](ctx, c, api.CommandRemoveKey, api.KeyRequest{Key: key})
}

// ListKeys returns for each key how many members have it.
func (c *Client) ListKeys(ctx context.Context) (api.KeyResponse, error) {
	return call[api.KeyResponse](ctx, c, api.CommandListKeys, nil)
}

// Serf agents do not have the following commands. They return ErrUnsupported and close the connection.

// EventReceipts sends a user event and waits for its results on the members, as req.Wait says. The
// agent does not handle other requests of this Client in the meantime.
func (c *Client) EventReceipts(ctx context.Context, req api.EventReceiptsRequest) (api.EventReceiptsResponse, error) {
	if req.Wait <= 0 {
		req.Wait = api.DefaultReceiptWait
	}
	if _, ok := ctx.Deadline(); !ok {
		longest := req.Wait
		if req.RenewWait {
			longest = api.MaxEventWait
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, longest+c.timeout)
		defer cancel()
	}
	return call[api.EventReceiptsResponse](ctx, c, api.CommandEventReceipts, req)
}

// Why returns the history of a member.
func (c *Client) Why(ctx context.Context, req api.WhyRequest) (api.WhyResponse, error) {
	return call[api.WhyResponse](ctx, c, api.CommandWhy, req)
}

// Doctor makes the agent test the network between itself and other members.
func (c *Client) Doctor(ctx context.Context, req api.DoctorRequest) (api.DoctorResponse, error) {
	return call[api.DoctorResponse](ctx, c, api.CommandDoctor, req)
}

// Versions makes the agent ask members for the versions of their agents.
func (c *Client) Versions(ctx context.Context, req api.VersionsRequest) (api.VersionsResponse, error) {
	return call[api.VersionsResponse](ctx, c, api.CommandVersions, req)
}

// Reload makes the agent read its configuration again. The error says why the agent has refused it.
func (c *Client) Reload(ctx context.Context, req api.ReloadRequest) (api.ReloadResponse, error) {
	return call[api.ReloadResponse](ctx, c, api.CommandReload, req)
}

// CheckKey returns the members that a key command (api.CommandInstallKey, CommandUseKey or
// CommandRemoveKey) would lock out of the cluster, and changes nothing. See api.CheckKeyResponse. A Serf
// agent cannot name members that lack a key or do not answer: KeyRisk.Member is then a number, such
// as "2 of 5 members".
func (c *Client) CheckKey(ctx context.Context, command, key string) ([]api.KeyRisk, error) {
	status, err := agentstatus.Read(ctx, c)
	if err != nil {
		return nil, err
	}
	if !status.Gossip { // a trial would close the connection of a Serf agent
		return c.checkKeyByCounts(ctx, command, key)
	}
	resp, err := call[api.CheckKeyResponse](ctx, c, api.CommandCheckKey, api.CheckKeyRequest{Command: command, Key: key})
	return resp.Risks, err
}

// checkKeyByCounts returns the risks that a command to install, use or remove key locks members
// out. It replaces CheckKey for a Serf agent, and needs only the lists of members
// and keys, which all agents have.
func (c *Client) checkKeyByCounts(ctx context.Context, command, key string) ([]api.KeyRisk, error) {
	members, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	list, err := c.ListKeys(ctx)
	if err != nil && list.NumResp == 0 { // if only some members fail, the counts are still usable
		return nil, err
	}

	if list.Keys[key] == 0 && command != api.CommandInstallKey {
		return nil, nil // no member can use or remove a key that it lacks
	}

	risks := append(countedKeyRisks(list, command, key), memberKeyRisks(members, command)...)
	sort.Slice(risks, func(i, j int) bool { return risks[i].Member < risks[j].Member })
	return risks, nil
}

// countedKeyRisks returns the risks of a key command that the list of keys shows. That list has only
// counts, so each risk says how many members it affects, but not which.
func countedKeyRisks(list api.KeyResponse, command, key string) (risks []api.KeyRisk) {
	addCount := func(n int, reason, text string) {
		if n > 0 {
			risks = append(risks, api.KeyRisk{
				Member: fmt.Sprintf("%d of %d members", n, list.NumNodes),
				Reason: reason,
				Text:   text,
			})
		}
	}

	withKey := list.Keys[key] // the number of members that have the key
	addCount(list.NumNodes-list.NumResp, api.KeyMemberAbsent, "do not answer")
	if command == api.CommandRemoveKey {
		// A member refuses to remove the key with which it encrypts. It is locked out only if other
		// members do remove that key, so there is no risk if all members with the key refuse.
		if encrypting := list.PrimaryKeys[key]; encrypting < withKey {
			addCount(encrypting, api.KeyInUse, "encrypt with the key")
		}
	} else {
		listedTheirKeys := list.NumResp - list.NumErr
		addCount(listedTheirKeys-withKey, api.KeyMissing, "do not have the key")
	}
	return risks
}

// memberKeyRisks returns the risks of a key command for single members. A failed member misses the
// command. A member without a keyring file would return to its old key at a restart.
func memberKeyRisks(members []api.Member, command string) (risks []api.KeyRisk) {
	for _, m := range members {
		switch {
		case m.Status == api.StatusFailed:
			risks = append(risks, api.KeyRisk{Member: m.Name, Reason: api.KeyMemberAbsent, Text: "has failed"})
		case m.Status == api.StatusAlive && command == api.CommandUseKey:
			risks = append(risks, api.KeyRisk{
				Member: m.Name,
				Reason: api.KeyStorageUnknown,
				Text:   "does not report whether it has a keyring file",
			})
		}
	}
	return risks
}
