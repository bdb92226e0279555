package codes

// This file says which codes 'gossip status' can report. Its option -fail-on refuses all others,
// because an alert on one of them would never fire. A test requires each code in exactly one list.

// InStatus has the codes that 'gossip status' can report, besides those that begin with WaitsFor.
var InStatus = append([]string{
	ServiceDown, ServiceHeld, ServiceDegraded, UncheckedInstances, InvalidTags, CheckRedirected,
	LoopbackInstances, NoHosts, WrongImage, PartDown, OneShotFailed, Tolerated, Drift, NotKnown,
	HandlerMissing, ReleaseMissing, InstallFailing, RolloutPaused, RollingBack, UndoSpace,
	ContainersFailing,
	ContainersOldLabels,
	ContainersUnwatched,

	MembersFailed, MembersFlapping, MembersSilent, MembersOpen,
	SeedsSilent, SeedsGone, SeedApart, SeedRefuses,
	PeerRefused,

	TCPFailing, AddressShared, AddressUnreachable, AddressLost, AddressFamilies, ARPTable,

	NotReady, Overloaded, EventsDropped, ChecksSkipped, DiskSlow, FileDamaged, AgentCrashed,
	DataUnused, DataUnsaved, RestartNeeded, KeyringFile, OpenAccess, OpenRPC, CredentialFile,
	CredentialExpires, PortTaken,

	Unfounded, StoreConflict, TwoStores, EntriesDiffer, EntriesUnsaved, StoreProblem, StoreFrozen,
	HandlerFailing, EventsBlocked,

	SiteDown, GatewayProblem, SiteAddresses, SiteTokenless, FailedOver, FailoverRule,

	DNSDown, DNSWaiting, DNSRefusesClients, RecursorsFailing, DNSNames, DNSUpdateFailing,
	DNSUpdateRejected, DNSUpdateForeign, DNSUpdateNoTransfer, DNSNegativeTTL, DNSSecondaryBehind,
	ResolverMisconfigured,
}, ofBalancers...)

// Retired has the codes that 'gossip status' no longer reports. -fail-on still accepts them, because
// an error would raise the alert of each heartbeat that names one.
var Retired = []string{"access-unknown", "other"}

// ofBalancers repeats the codes of load balancers. Most of their constants are in the module of
// gossip-lbsync.
var ofBalancers = []string{
	"balancer-agent-down", "balancer-certificate-expires", "balancer-connect-timeout",
	"balancer-down", "balancer-file-rejected", "balancer-file-unwritable",
	"balancer-ignores-failover", "balancer-lacks-host", "balancer-leak", "balancer-no-master-socket",
	"balancer-no-server", "balancer-out-of-sync", "balancer-password-readable", "balancer-removal-held",
	"balancer-route-conflict", "balancer-route-limit", "balancer-route-no-instance",
	"balancer-route-refused", "balancer-route-table-fails", "balancer-route-table-waits",
	"balancer-route-taken", "balancer-route-unwritten", "balancer-service-skipped",
	"balancer-server-unusable", "balancer-shard-down", "balancer-template-fails", "balancer-unused",
	"instance-requests-fail", "lbsync-down", "lbsync-no-members", "lbsync-refused",
	"lbsync-silent", "lbsync-state-unsaved", "many-requests-fail", "requests-fail",
}

// QuoteValues has the codes of load balancers whose text is the error of a template, or of the check
// of its file. Such an error can quote the value of an entry.
var QuoteValues = []string{"balancer-file-rejected", "balancer-template-fails"}

// OutsideStatus has the codes that only other commands report.
var OutsideStatus = []string{
	// gossip doctor
	ViewUnreliable, ViewDiffers, UDPBlocked, PacketLoss, PathMTU, QueryUnanswered,
	ClockSkew, AddressMismatch, AddressTranslated, DatacenterDiffers,

	// gossip dns check
	DNSWrongZone, DNSOtherServer, DNSWithoutTCP, NameUnknown, AnswerTooLarge, ResolverDown,
	ResolverValidates, ResolverFailing, LookupFailing,

	// A note of gossip-lbsync, which is no warning.
	"balancer-on-hold",
}
