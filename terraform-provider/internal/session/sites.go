package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// SiteView is Select for a datacenter, which may be that of the agent. It fails if the site does not
// export one of the services of the filter.
func (a *Agent) SiteView(ctx context.Context, datacenter string, filter membership.Filter) (membership.View, error) {
	datacenter = strings.ToLower(datacenter)
	op := "list the services of the site " + datacenter

	// The agent may have no data of the site yet, because its gateway is starting. Keep that error
	// away from readSites, whose *Error would end a caller's wait, and return it unwrapped.
	var noCopyErr error
	view, err := a.readSites(ctx, op, filter, func(ctx context.Context, s *selection) (err error) {
		if datacenter == s.view.Datacenter {
			_, err = s.list(ctx, requestOf(filter))
			return err
		}

		// With tags in the request, the agent would also decline if the site does not export their services.
		req := api.MembersFilteredRequest{External: true, Datacenter: datacenter, Service: filter.Instance.Name}
		s.view.SiteProblem, err = s.list(ctx, req)
		if declined(err) {
			noCopyErr = fmt.Errorf("the agent %s has no copy of the site %s: %w", s.view.Observer, datacenter, err)
			return nil
		}
		if err != nil {
			return err
		}
		return s.client.CheckSite(ctx, datacenter, filter.Services()...)
	})
	return view, cmp.Or(err, noCopyErr)
}

// FailoverView is Select with the failover rule applied to the service of a filter. The rule skips
// sites that are not up. If then no instance serves, the view has a SiteProblem.
func (a *Agent) FailoverView(ctx context.Context, filter membership.Filter) (membership.View, error) {
	name := filter.Instance.Name
	op := "apply the failover rule of " + name
	return a.readSites(ctx, op, filter, func(ctx context.Context, s *selection) error {
		// A site can fail or return between two requests. So ask which sites the rule skips both
		// before and after reading the instances.
		before, err := skippedSites(ctx, s.client, name)
		if err != nil {
			return err
		}

		req := requestOf(filter)
		req.Failover = []string{name}
		distrust, err := s.list(ctx, req)
		if err != nil {
			return err
		}
		s.view.Distrust = cmp.Or(s.view.Distrust, distrust)
		if filter.Serves(s.view) {
			return nil
		}

		after, err := skippedSites(ctx, s.client, name)
		if skipped := cmp.Or(after, before); skipped != "" {
			s.view.SiteProblem = "no instance of " + name + " gets traffic, and " + skipped
		}
		return err
	})
}

// readSites is readSelection for an agent that must know sites. It fails if the token may not read the
// services of the filter.
func (a *Agent) readSites(
	ctx context.Context, op string, filter membership.Filter, addNodes func(context.Context, *selection) error,
) (membership.View, error) {
	return a.readSelection(ctx, op, func(ctx context.Context, s *selection) error {
		if s.serf() {
			return finalError{fmt.Errorf("%w: it runs Serf, which has no sites", ErrUnsupported)}
		}
		if err := s.client.CheckServices(ctx, filter.Services()...); err != nil {
			return err
		}
		return addNodes(ctx, s)
	})
}

// skippedSites describes the sites that the rule of a service cannot use, or returns "".
func skippedSites(ctx context.Context, c *client.Client, service string) (string, error) {
	list, err := c.FailoverList(ctx)
	var sites api.SitesResponse
	if err == nil {
		sites, err = c.Sites(ctx)
	}
	if declined(err) {
		return "the failover rules are not known: " + err.Error(), nil
	}

	rule, found := failoverRuleOf(list.Rules, service)
	if !found {
		return "", err
	}
	if problem := describeUnreachable(rule, sites); problem != "" || err != nil {
		return problem, err
	}
	return describeUnexported(ctx, c, rule, sites, service)
}

// failoverRuleOf returns the service's own rule, or else the rule for all services.
func failoverRuleOf(rules []api.FailoverRule, service string) (api.FailoverRule, bool) {
	for _, name := range []string{strings.ToLower(service), api.AnyService} {
		if i := slices.IndexFunc(rules, func(r api.FailoverRule) bool { return r.Service == name }); i >= 0 {
			return rules[i], true
		}
	}
	return api.FailoverRule{}, false
}

// describeUnexported describes a site of a rule that does not export a service, or returns "".
func describeUnexported(
	ctx context.Context, c *client.Client, rule api.FailoverRule, known api.SitesResponse, service string,
) (string, error) {
	for _, site := range sitesOf(rule, known) {
		err := c.CheckSite(ctx, site.Name, service)
		if declined(err) {
			return err.Error(), nil
		}
		if err != nil {
			return "", err
		}
	}
	return "", nil
}

// sitesOf returns the known sites that a rule can use. A rule that names none uses all.
func sitesOf(rule api.FailoverRule, known api.SitesResponse) []api.Site {
	return slices.DeleteFunc(slices.Clone(known.Sites), func(site api.Site) bool {
		return len(rule.Sites) > 0 && !slices.Contains(rule.Sites, site.Name)
	})
}

// describeUnreachable describes the sites of a rule that are not up.
func describeUnreachable(rule api.FailoverRule, known api.SitesResponse) string {
	var problems []string
	for _, site := range sitesOf(rule, known) {
		if site.State != api.SiteUp {
			problems = append(problems, fmt.Sprintf("the site %s is unreachable: %s", site.Name, site.Problem))
		}
	}
	for _, name := range rule.Sites {
		if name != known.Datacenter && !slices.ContainsFunc(known.Sites, func(s api.Site) bool { return s.Name == name }) {
			problems = append(problems, "no gateway follows the site "+name)
		}
	}
	return strings.Join(problems, "; ")
}

// declined reports whether the agent has refused a request for another reason than the token. It
// then lacks a site, or the entries of its cluster. Both can change.
func declined(err error) bool {
	_, refused := errors.AsType[*client.RemoteError](err)
	return refused && !errors.Is(err, client.ErrAuth)
}
