package api

import "time"

// Commands for other sites. A site is another cluster, whose exported services the gateways of this
// cluster copy.
const (
	CommandSites          = "x-gossip-sites"           // list the other sites
	CommandSiteForget     = "x-gossip-site-forget"     // delete the copy of a site without a gateway
	CommandSiteAccept     = "x-gossip-site-accept"     // let another cluster replace the copy of a site
	CommandSiteIdentity   = "x-gossip-site-identity"   // identify the site of the agent, for gateways
	CommandFailoverList   = "x-gossip-failover-list"   // list the failover rules with their effect
	CommandFailoverCheck  = "x-gossip-failover-check"  // report which sites would take over now
	CommandFailoverSet    = "x-gossip-failover-set"    // add or replace a rule
	CommandFailoverDelete = "x-gossip-failover-delete" // delete a rule
)

// StatSites is a key in the section "gossip" of the Stats of agents that know sites. Its value is the
// datacenter of the agent. Other agents ignore the fields of requests that name sites.
const StatSites = "datacenter"

// SiteState is how current the copy of a site is.
type SiteState string

// The values of SiteState.
const (
	SiteUp SiteState = "up"
	// SiteStale means that the copy is not followed. Questions about the site get the last copy, and
	// failover skips the site.
	SiteStale SiteState = "stale"
	// SiteDown means that there is no copy, or that it is too old. Questions about the site get an error.
	SiteDown SiteState = "down"
)

// SitesRequest is empty.
type SitesRequest struct{}

// SitesResponse lists the other sites, sorted by name.
type SitesResponse struct {
	Datacenter string `json:"datacenter"` // of the agent
	Sites      []Site `json:"sites"`
	// Warnings are about the failover rules; see FailoverCheck.Warnings.
	Warnings []string `json:"warnings,omitempty"`
}

// Site is another site, as one agent sees it.
type Site struct {
	Name    string    `json:"name"`
	State   SiteState `json:"state"`
	Problem string    `json:"problem,omitempty"` // why it is not up
	// Age is the time since the copy was last current: 0 while the site is up, and nil without a copy.
	Age       *Duration     `json:"age_seconds,omitempty"`
	Instances int           `json:"instances"`
	RoundTrip Duration      `json:"round_trip_seconds"` // 0 if unknown
	Gateways  []SiteGateway `json:"gateways"`           // sorted by name

	// Refused has the instances that are left out because of their address, sorted by service.
	Refused []RefusedInstances `json:"refused,omitempty"`
	// Tokenless are the gateways that copy all services, because their link has no token or certificate.
	Tokenless []string `json:"tokenless,omitempty"`
}

// RefusedInstances are instances of a service in another site that get no traffic, because in this site
// their address leads to another host.
type RefusedInstances struct {
	Service string `json:"service"`
	Count   int    `json:"count"`
	Node    string `json:"node"`   // of the first one
	Reason  string `json:"reason"` // of the first one, as a clause with the address
}

// SiteGateway is a member of this cluster that follows a site.
type SiteGateway struct {
	Node      string `json:"node"`
	Connected bool   `json:"connected"`
	// Writing means that it writes the copy. Other gateways that are connected are ready to take over.
	Writing bool   `json:"writing"`
	Source  string `json:"source,omitempty"` // the address that it follows
	// Expires is when the first of its tokens and certificates expires, if that is known.
	Expires time.Time `json:"expires,omitzero"`
	// Faults are the Problems that will end a connection that still works: a new connection fails, or
	// a token or certificate expires soon.
	Faults []string `json:"faults,omitempty"`
	// Problems can also occur while it is connected, such as that of a second address.
	Problems []string `json:"problems,omitempty"`
}

// SiteForgetRequest names a site.
type SiteForgetRequest struct{ Name string }

// SiteAcceptRequest names a site that the agent follows as a gateway.
type SiteAcceptRequest struct{ Name string }

// SiteIdentityRequest may be empty. Gateways report with it which traffic their site sends.
type SiteIdentityRequest struct {
	Datacenter string // of the gateway
	// Failovers are the services that its failover rules send to the site of the agent now. AnyService
	// stands for more than MaxReportedFailovers.
	Failovers *List[string]
}

// MaxReportedFailovers limits SiteIdentityRequest.Failovers.
const MaxReportedFailovers = 256

// SiteIdentity tells sites apart.
type SiteIdentity struct {
	Datacenter string
	// Sample has hashes of some members. The samples of two agents of one cluster overlap.
	Sample []uint32
	// Services are the names that the client may read, as in the scope of a token: "*" means all.
	Services []string
	// Store is the ID of the agent's store, and Addr its gossip address.
	Store, Addr string
	// TokenExpires is when the token of the client expires, in Unix seconds; 0 if never, or unknown.
	TokenExpires int64
}

// AnyService is the FailoverRule.Service of the rule for all services that have none of their own.
const AnyService = "*"

// FailoverRule sends the clients of a service to another site while too few local instances are healthy.
type FailoverRule struct {
	Service string `json:"service"` // in lower case, or AnyService
	// Sites are tried in this order. Without any, all sites are tried, the nearest first.
	Sites []string `json:"sites,omitempty"`
	// MinHealthy is the number of healthy instances that a site needs; 0 means 1. If no site has as many,
	// the one with the most is used.
	MinHealthy int `json:"min_healthy"`
	// ReturnAfter is how long enough local instances must be healthy before traffic returns to them.
	ReturnAfter Duration `json:"return_after_seconds"`
}

// FailoverListRequest is empty.
type FailoverListRequest struct{}

// FailoverListResponse has the rules, and the services that are in another site now. Both are sorted
// by service.
type FailoverListResponse struct {
	Rules  []FailoverRule `json:"rules"`
	Active []Failover     `json:"active"`
	// Checks are those of FailoverCheckResponse.
	Checks []FailoverCheck `json:"checks,omitempty"`
}

// Failover is a service whose clients get the instances of another site.
type Failover struct {
	Service      string `json:"service"`
	Site         string `json:"site"`
	Healthy      int    `json:"healthy"` // instances in that site
	LocalHealthy int    `json:"local_healthy"`
}

// FailoverSetResponse has the rule as it was saved.
type FailoverSetResponse struct {
	Rule FailoverRule `json:"rule"`
	// Unknown are the sites of the rule that no gateway follows. They are skipped.
	Unknown []string `json:"unknown,omitempty"`
	// Check says which site would take over now.
	Check *FailoverCheck `json:"check,omitempty"`
}

// FailoverCheckRequest is empty.
type FailoverCheckRequest struct{}

// FailoverCheckResponse has a result for each rule, sorted by service.
type FailoverCheckResponse struct {
	Healthy bool            `json:"healthy"` // no rule has LevelFault
	Checks  []FailoverCheck `json:"checks"`
}

// FailoverCheck is what a rule would do if all local instances failed now.
type FailoverCheck struct {
	Rule string `json:"rule"` // its FailoverRule.Service
	// Level is LevelFault if the rule cannot work, and LevelWarn if it works despite Problems.
	Level    Level    `json:"level"`
	Problems []string `json:"problems,omitempty"`
	// Services have the site that would take over, or "". The rule for AnyService lists the services
	// that run in this site or have failed over. A rule that names only this site lists none.
	Services []Failover `json:"services"`
}

// Warnings returns the problems, each with the name of the rule.
func (c FailoverCheck) Warnings() (warnings []string) {
	prefix := "the failover rule for " + c.Rule + ": "
	if c.Level == LevelFault {
		prefix = "the failover rule for " + c.Rule + " cannot work: "
	}
	for _, problem := range c.Problems {
		warnings = append(warnings, prefix+problem)
	}
	return warnings
}

// FailoverDeleteRequest names the service of a rule, or AnyService.
type FailoverDeleteRequest struct{ Service string }
