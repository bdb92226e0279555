package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// CheckServices returns an error with ErrAuth if the token may not read one of the services. "NAME*"
// stands for all that begin with NAME.
//
// Lists of members leave out the services outside the scope of the token. So call it before you
// conclude from such a list that a service has no instances.
func (c *Client) CheckServices(ctx context.Context, names ...string) error {
	if len(names) == 0 {
		return nil
	}

	// Each version with scopes checks the names in Failover, and all others ignore them. No member has
	// the status "-", so the answer is empty.
	req := api.MembersFilteredRequest{External: true, Failover: names, Status: "-"}
	_, err := call[api.MembersResponse](ctx, c, api.CommandMembersFiltered, req)
	return explainScope(err, names)
}

// CheckSite returns an error if the link to another site may not copy one of the services. SiteNodes
// then lacks it, whether or not it runs there.
func (c *Client) CheckSite(ctx context.Context, datacenter string, names ...string) error {
	req := api.MembersFilteredRequest{External: true, Datacenter: datacenter, Tags: map[string]string{}, Status: "-"}
	for _, name := range names {
		req.Tags[service.TagPrefix+name] = ""
	}
	_, _, err := c.siteMembers(ctx, req)
	return err
}

// explainScope adds the names of the required services to an ErrAuth. Other errors stay as they are.
func explainScope(err error, names []string) error {
	if errors.Is(err, ErrAuth) && len(names) > 0 {
		quoted := strings.Trim(fmt.Sprintf("%q", names), "[]")
		return fmt.Errorf("the token must be allowed to read the services %s: %w", quoted, err)
	}
	return err
}

// CheckEntries returns an error with ErrAuth if the token may not read a key, or with prefix one of the
// keys that begin with it. KVList, KVWatch and FollowEntries fail only if the token may read no key with
// the prefix, and otherwise leave out the keys outside its scope.
func (c *Client) CheckEntries(ctx context.Context, key string, prefix bool) error {
	_, err := call[api.KVListResponse](ctx, c, api.CommandKVList, api.KVListRequest{
		Key:    key,
		Whole:  prefix,
		NoData: true,
		Stale:  true,
	})
	switch {
	case !errors.Is(err, ErrAuth):
		return err
	case prefix:
		return fmt.Errorf("the token must be allowed to read all keys that begin with %q: %w", key, err)
	default:
		return fmt.Errorf("the token must be allowed to read the key %q: %w", key, err)
	}
}
