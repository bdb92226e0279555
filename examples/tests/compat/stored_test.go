package compat

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// storedTest lets one build write data, and another one read it. The writer's programs run only in
// the function that run passes to written, because an older release is just a recording.
type storedTest struct {
	name         string
	run          func(t *testing.T, writer, reader *build)
	since, until string // the first release that writes this data, and the last one if there is one
}

var storedTests = []storedTest{
	{name: "PeersTagsAndKeys", run: storedPeersTagsAndKeys, since: "0.1.0"},
	{name: "DNSKeysAndMemberLists", run: storedDNSKeysAndMemberLists, since: "0.1.0"},
	{name: "LbsyncState", run: storedLbsyncState, since: "0.1.0"},
	{name: "TerraformState", run: storedTerraformState, since: "0.1.0"},
	{name: "Entries", run: storedEntries, since: "0.2.0"},
	{name: "RegisteredServices", run: storedRegisteredServices, since: "0.2.0"},
	{name: "Tokens", run: storedTokens, since: "0.2.0"},
	{name: "Clusters", run: storedClusters, since: "0.2.0"},
	{name: "CheckResultsAndTagChanges", run: storedCheckResultsAndTagChanges, since: "0.3.0"},
	{name: "SitesAndExternalServices", run: storedSitesAndExternalServices, since: "0.3.0"},
	{name: "Rollouts", run: storedRollouts, since: "0.3.0"},
	{name: "ClusterID", run: storedClusterID, since: "0.3.0"},
	{name: "ApprovalAndUndo", run: storedApprovalAndUndo, since: "0.4.0"},
	{name: "LimitedTokens", run: storedLimitedTokens, since: "0.4.0"},
	{name: "LbsyncInit", run: storedLbsyncInit, since: "0.4.0"},
	{name: "Members", run: storedMembers, since: "0.4.0"},
	{name: "Founder", run: storedFounder, since: "0.4.0"},
	{name: "Invitations", run: storedInvitations, since: "0.4.0"},
	{name: "WaitingAgent", run: storedWaitingAgent, since: "0.4.0"},
	{name: "ProtectionsAndClusterTokens", run: storedProtectionsAndClusterTokens, since: "0.4.0"},
	{name: "Backups", run: storedBackups, since: "0.4.0"},
	{name: "TerraformCluster", run: storedTerraformCluster, since: "0.4.0"},
	{name: "Deploys", run: storedDeploys, since: "0.5.0"},
	{name: "BalancerEntries", run: storedBalancerEntries, since: "0.5.0"},
	{name: "LbsyncInitRemove", run: storedLbsyncInitRemove, since: "0.5.0"},
	{name: "Installer", run: storedInstaller, since: "0.5.0"},
	{name: "HalfInstall", run: storedHalfInstall, since: "0.5.0"},
	{name: "TerraformDeploy", run: storedTerraformDeploy, since: "0.5.0"},
	{name: "AccessRulesOfEarlierSite", run: storedAccessRulesOfEarlierSite, since: "0.6.0"},
	{name: "SignedReleases", run: storedSignedReleases, since: "0.6.0"},
	{name: "TerraformSignedRelease", run: storedTerraformSignedRelease, since: "0.6.0"},
	{name: "CrashFiles", run: storedCrashFiles, since: "0.7.0"},
	{name: "LbsyncRoles", run: storedLbsyncRoles, since: "0.7.0"},
	{name: "InterruptedCache", run: storedInterruptedCache, since: "0.7.0"},
	{name: "AnnouncedRings", run: storedAnnouncedRings, since: "0.8.0"},
	{name: "SmokeTest", run: storedSmokeTest, since: "0.8.0"},
	{name: "Units", run: storedUnits, since: "0.8.0"},
	{name: "ForcedDeploy", run: storedForcedDeploy, since: "0.8.0"},
	{name: "ForcedStart", run: storedForcedStart, since: "0.8.0"},
	{name: "TerraformJoinAll", run: storedTerraformJoinAll, since: "0.8.0"},
	{name: "PlanAcceptsAllErrors", run: storedPlanAcceptsAllErrors, since: "0.9.0"},
	{name: "FailedShare", run: storedFailedShare, since: "0.10.0"},
	{name: "TerraformDefaults", run: storedTerraformDefaults, since: "0.10.0", until: "0.10.0"},
	{name: "Events", run: storedEvents, since: "0.11.0"},
	{name: "Containers", run: storedContainers, since: "0.11.0"},
	{name: "Builds", run: storedBuilds, since: "0.11.0"},
	{name: "Routes", run: storedRoutes, since: "0.11.0"},
}

func (s storedTest) isWrittenBy(b *build) bool {
	return b.since(s.since) && (s.until == "" || b.name == s.until || !b.since(s.until))
}

// TestStored lets the last release write data for the tree, and the tree for that release. With the
// flag -record, that release only writes its recordings.
func TestStored(t *testing.T) {
	t.Parallel()
	if *record == "" {
		runStored(t, previous, tree)
		return
	}
	release, err := buildRelease(tree.src, *record)
	must(t, err)
	runStored(t, release)
}

func runStored(t *testing.T, writers ...*build) {
	for _, s := range storedTests {
		parallel(t, s.name, func(t *testing.T) {
			if !slices.Contains(numbers, s.since) {
				t.Fatalf(".ci/releases lacks %s", s.since)
			}
			for _, writer := range writers {
				switch {
				case !s.isWrittenBy(writer):
				case writer == tree:
					parallel(t, "back to "+previous.name, func(t *testing.T) { s.run(t, tree, previous) })
				default:
					parallel(t, "from "+writer.name, func(t *testing.T) { s.run(t, writer, tree) })
				}
			}
		})
	}
}

// peerMemory returns the settings with which a build stores its peers. 0.1.0 has no data_dir.
func peerMemory(b *build) object {
	if b.since("0.2.0") {
		return nil
	}
	return object{"snapshot_path": "snapshot"}
}

// view returns the JSON of a command, which must print all texts. For the tree, it uses the client
// of the last release, so that a new field is not missed on the way back.
func (h *host) view(command string, texts ...string) any {
	h.t.Helper()
	client := h.build
	if client == tree {
		client = previous
	}
	return decode[any](h.t, h.client(client, strings.Fields(command)...).ok(h.t, texts...))
}

func same(t *testing.T, what, before, after string) {
	t.Helper()
	if before == "" || before != after {
		t.Errorf("%s was\n%.2000s\nand is now\n%.2000s", what, before, after)
	}
}

// keeps requires each value of some JSON in a later view, except those of the ignored fields. The
// client of a later release may print more fields.
func keeps(t *testing.T, what string, before, after any, ignored ...string) {
	t.Helper()
	for _, loss := range losses(what, before, after, ignored) {
		t.Error(loss)
	}
}

func losses(name string, before, after any, ignored []string) (found []string) {
	switch before := before.(type) {
	case object:
		if after, ok := after.(object); ok {
			for key, value := range before {
				if !slices.Contains(ignored, key) {
					found = append(found, losses(name+"."+key, value, after[key], ignored)...)
				}
			}
			return found
		}
	case []any:
		if after, ok := after.([]any); ok && len(after) == len(before) {
			for i := range before {
				found = append(found, losses(fmt.Sprintf("%s[%d]", name, i), before[i], after[i], ignored)...)
			}
			return found
		}
	}

	// Agents print an empty value in either way, depending on whether they have restarted.
	empty := func(value any) bool { return value == nil || value == "" }
	if reflect.DeepEqual(before, after) || empty(before) && empty(after) {
		return nil
	}
	return []string{fmt.Sprintf("%s was %.500s, and is now %.500s", name, fmt.Sprint(before), fmt.Sprint(after))}
}

func TestLosses(t *testing.T) {
	const before = `{"a": [1, {"b": 2}], "empty": null, "since": 1}`
	for after, want := range map[string]int{
		`{"a": [1, {"b": 2, "new": 3}], "empty": "", "since": 2}`: 0,
		`{"a": [1, {"b": 3}]}`:    1,
		`{"a": [2, {}]}`:          2,
		`{"a": [1, {"b": 2}, 3]}`: 1,
		`{}`:                      1,
	} {
		if got := losses("", decode[any](t, before), decode[any](t, after), []string{"since"}); len(got) != want {
			t.Errorf("%s: got %q, want %d losses", after, got, want)
		}
	}
}
