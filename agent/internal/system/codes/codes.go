// Package codes has the values of api.Finding.Code, except those of load balancers. Programs of users
// depend on them, so a value never changes. docs/reference/agent/status.md lists them.
package codes

// WaitsFor and the name of a wait are the code for an agent that is not ready.
const WaitsFor = "waits-for-"

// Services and deploys.
const (
	ServiceDown        = "service-down"
	ServiceHeld        = "service-held"
	ServiceDegraded    = "service-degraded"
	UncheckedInstances = "unchecked-instances"
	InvalidTags        = "invalid-tags"
	CheckRedirected    = "check-redirected"
	LoopbackInstances  = "loopback-instances"
	NoHosts            = "no-hosts"
	WrongImage         = "wrong-image"
	PartDown           = "part-down"
	OneShotFailed      = "one-shot-failed"
	Tolerated          = "tolerated"
	Drift              = "drift"
	NotKnown           = "not-known"
	HandlerMissing     = "handler-missing"
	ReleaseMissing     = "release-missing"
	InstallFailing     = "install-failing"
	RolloutPaused      = "rollout-paused"
	RollingBack        = "rolling-back"
	UndoSpace          = "undo-space"
)

// ContainersFailing means that the watcher of containers on this host cannot read or publish some container.
const ContainersFailing = "containers-failing"

// ContainersOldLabels means that a container keeps a name or route that its labels would not get on a new host.
const ContainersOldLabels = "containers-old-labels"

// ContainersUnwatched means that the watcher of containers on a member is silent.
const ContainersUnwatched = "containers-unwatched"

// Members and seeds.
const (
	MembersFailed   = "members-failed"
	MembersFlapping = "members-flapping"
	MembersSilent   = "members-silent"
	MembersOpen     = "members-open"
	ViewUnreliable  = "view-unreliable"
	ViewDiffers     = "view-differs"
	SeedsSilent     = "seeds-silent"
	SeedsGone       = "seeds-gone"
	SeedApart       = "seed-apart"
	SeedRefuses     = "seed-refuses"
	PeerRefused     = "peer-refused"
)

// The network.
const (
	UDPBlocked         = "udp-blocked"
	PacketLoss         = "packet-loss"
	TCPFailing         = "tcp-failing"
	PathMTU            = "path-mtu"
	QueryUnanswered    = "query-unanswered"
	ClockSkew          = "clock-skew"
	AddressMismatch    = "address-mismatch"
	AddressTranslated  = "address-translated"
	AddressShared      = "address-shared"
	AddressUnreachable = "address-unreachable"
	AddressLost        = "address-lost"
	AddressFamilies    = "address-families"
	ARPTable           = "arp-table"
)

// An agent and its host.
const (
	NotReady          = "not-ready"
	Overloaded        = "overloaded"
	EventsDropped     = "events-dropped"
	EventsBlocked     = "events-blocked"
	ChecksSkipped     = "checks-skipped"
	DiskSlow          = "disk-slow"
	FileDamaged       = "file-damaged"
	AgentCrashed      = "agent-crashed"
	DataUnused        = "data-unused"
	DataUnsaved       = "data-unsaved"
	RestartNeeded     = "restart-needed"
	PortTaken         = "port-taken"
	KeyringFile       = "keyring-file"
	OpenAccess        = "open-access"
	OpenRPC           = "open-rpc"
	CredentialFile    = "credential-file"
	CredentialExpires = "credential-expires"
)

// Entries.
const (
	Unfounded      = "unfounded"
	StoreConflict  = "store-conflict"
	TwoStores      = "two-stores"
	EntriesDiffer  = "entries-differ"
	EntriesUnsaved = "entries-unsaved"
	StoreProblem   = "store-problem"
	StoreFrozen    = "store-frozen"
	HandlerFailing = "handler-failing"
)

// Other sites.
const (
	SiteDown          = "site-down"
	GatewayProblem    = "gateway-problem"
	SiteAddresses     = "site-addresses"
	SiteTokenless     = "site-tokenless"
	DatacenterDiffers = "datacenter-differs"
	FailedOver        = "failed-over"
	FailoverRule      = "failover-rule"
)

// DNS.
const (
	DNSDown               = "dns-down"
	DNSWaiting            = "dns-waiting"
	DNSRefusesClients     = "dns-refuses-clients"
	RecursorsFailing      = "recursors-failing"
	DNSNames              = "dns-names"
	DNSUpdateFailing      = "dns-update-failing"
	DNSUpdateRejected     = "dns-update-rejected"
	DNSUpdateForeign      = "dns-update-foreign"
	DNSUpdateNoTransfer   = "dns-update-no-transfer"
	DNSNegativeTTL        = "dns-negative-ttl"
	DNSSecondaryBehind    = "dns-secondary-behind"
	DNSWrongZone          = "dns-wrong-zone"
	DNSOtherServer        = "dns-other-server"
	DNSWithoutTCP         = "dns-without-tcp"
	NameUnknown           = "name-unknown"
	AnswerTooLarge        = "answer-too-large"
	ResolverDown          = "resolver-down"
	ResolverMisconfigured = "resolver-misconfigured"
	ResolverValidates     = "resolver-validates"
	ResolverFailing       = "resolver-failing"
	LookupFailing         = "lookup-failing"
)
