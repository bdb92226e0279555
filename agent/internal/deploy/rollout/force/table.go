package force

// Guard is the name of a rule that -force overrides. Records and programs have these names, so they
// never change.
type Guard string

// The guards. The table below describes them.
const (
	Migration      Guard = "migration"
	UnfinishedUndo Guard = "unfinished-undo"
	PausedFix      Guard = "paused-fix"
	FailedRollback Guard = "failed-rollback"

	Failover        Guard = "failover"
	RollbackKey     Guard = "rollback-key"
	UnselectedHosts Guard = "unselected-hosts"
	UnknownCheck    Guard = "unknown-check"
	UnknownKey      Guard = "unknown-key"

	PausedRollout Guard = "paused-rollout"
	LastInstance  Guard = "last-instance"
	MembersLeft   Guard = "members-left"
	MembersBroken Guard = "members-broken"
	OtherServices Guard = "other-services"
	FewRequests   Guard = "few-requests"
	UndoErrors    Guard = "undo-errors"

	Balancers Guard = "balancers"
	Crashes   Guard = "crashes"
	Smoke     Guard = "smoke"

	ChangedContainer Guard = "changed-container"
	BlockedService   Guard = "blocked-service"
	RemovedService   Guard = "removed-service"
	MovedVolume      Guard = "moved-volume"
	ChangedResource  Guard = "changed-resource"
	MissingMount     Guard = "missing-mount"
	RestoredFile     Guard = "restored-file"
	ComposeName      Guard = "compose-name"
	HiddenFiles      Guard = "hidden-files"
	UnsetVariable    Guard = "unset-variable"
	StaleRelease     Guard = "stale-release"
)

// What a guard protects.
const (
	traffic = "traffic"
	data    = "data"
)

// row describes a guard. cause and remedy are clauses; the remedy is what avoids -force.
type row struct {
	guard    Guard
	protects string
	cause    string
	remedy   string
}

// table has all guards. 'make docs' copies it into the manual.
var table = []row{
	// Another deploy of the service has not ended.
	{
		Migration, data,
		"an earlier deploy is still running a migration",
		"wait for the migration, with a longer -timeout",
	},
	{
		UnfinishedUndo, traffic,
		"an undo has not ended",
		"wait for the undo",
	},
	{
		PausedFix, traffic,
		"an earlier deploy has fixed some hosts, and rolling it back would break them again",
		"repair each failed host or stop its agent, and resume that deploy",
	},
	{
		FailedRollback, traffic,
		"the rollback of an earlier deploy has failed on a host",
		"repair that host",
	},

	// The agent refuses the start.
	{
		Failover, traffic,
		"another site has failed over to the service, and does not confirm drains",
		"set -drain to the time that requests from that site need to finish",
	},
	{
		RollbackKey, traffic,
		"a host lacks the key of the present release, so it cannot roll back",
		"add that key to the host",
	},
	{
		UnselectedHosts, traffic,
		"hosts outside the selection would get the value without a drain",
		"select those hosts, too",
	},
	{
		UnknownCheck, traffic,
		"the check in -ignore-check exists on none of the selected hosts",
		"correct the name of the check",
	},
	{
		UnknownKey, traffic,
		"the key of a rollout does not exist, and no selected host has a handler or template for it",
		"correct the key, or write its first value without a rollout",
	},

	// The driver waits, pauses or rolls back.
	{
		PausedRollout, traffic,
		"a paused rollout of another key has changed the same hosts",
		"resume or abort the paused rollout",
	},
	{
		LastInstance, traffic,
		"the next host is the last that serves",
		"bring another instance back",
	},
	{
		MembersLeft, traffic,
		"two hosts have left the cluster after their update",
		"find out whether the release is the cause",
	},
	{
		MembersBroken, traffic,
		"an undo or a repair has broken too many hosts to drain another",
		"repair these hosts",
	},
	{
		OtherServices, traffic,
		"another service of a changed host has become critical",
		"find out whether the release is the cause",
	},
	{
		FewRequests, traffic,
		"a wave has had too few requests for -max-errors",
		"send requests, or omit -max-errors",
	},
	{
		UndoErrors, traffic,
		"requests fail or hang after an undo, or the load balancer is slow to report them",
		"deploy the old tag with the present files",
	},

	// A member pauses or fails.
	{
		Balancers, traffic,
		"a load balancer does not confirm a drain",
		"start its agent and gossip-lbsync, or remove the load balancer",
	},
	{
		Crashes, traffic,
		"a container crashes in an undo, or a crashing container was already down on another host",
		"start what the container depends on, such as its queue",
	},
	{
		Smoke, traffic,
		"a path of the smoke test worked before the install and fails now, or gets 5xx on a host that was down",
		"repair the release, or change the -smoke of the host",
	},

	// The installer refuses the release.
	{
		ChangedContainer, data,
		"the release changes a running container that deploys do not replace",
		"give the container the label gossip.replace",
	},
	{
		BlockedService, traffic,
		"a Compose service cannot start, because an old container uses its port, volume or name",
		"replace that container",
	},
	{
		RemovedService, data,
		"the release removes a Compose service that has data",
		"keep the service",
	},
	{
		MovedVolume, data,
		"a Compose service would get a different volume or none, without its data",
		"keep the name or path of the volume, or the VOLUME of the image",
	},
	{
		ChangedResource, data,
		"the release changes an existing network or volume",
		"keep its definition, or give it another name",
	},
	{
		MissingMount, traffic,
		"the release lacks a file or directory that it mounts",
		"add the file, or remove the mount",
	},
	{
		RestoredFile, traffic,
		"the release drops a file, so the host would restore its original copy",
		"add the file, which may be empty",
	},
	{
		ComposeName, traffic,
		"the Compose file has different names in the release and on the host",
		"rename the file in the release",
	},
	{
		HiddenFiles, traffic,
		"an anonymous volume would hide changed files of the new image",
		"remove the VOLUME if it has only code; if it has data, keep it",
	},
	{
		UnsetVariable, traffic,
		"the Compose project newly uses a variable that is not set",
		"set the variable, or quote the password that has a dollar sign",
	},
	{
		StaleRelease, traffic,
		"a container that deploys do not replace has the release in its command or variables",
		"remove the release there, or give the container the label gossip.replace",
	},
}
