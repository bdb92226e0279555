//go:build long

package journeys

import "testing"

func init() { long = true }

// TestApplication follows the guide's page on a real application. Its recipes run without the group
// gossip, which the guide makes optional.
func TestApplication(t *testing.T) { runJourney(t, (*cluster).applicationJourney) }

func TestFaults(t *testing.T) { runJourney(t, (*cluster).faultsJourney) }

// TestTerraform runs the recipe for Terraform with real cloud-init, and no cloud.
func TestTerraform(t *testing.T) { runJourney(t, (*cluster).terraformRecipe) }

// TestShop follows the README of examples/shop. After each step, the answers to clients, the
// database and "docker ps" must agree with 'gossip status' and 'gossip deploy NAME'.
func TestShop(t *testing.T) { runJourney(t, (*cluster).shopJourney) }

// TestRoutineWork has all uses at once: two load balancers, a cache cluster, calls by name, deploys
// and files. Hosts are rebooted, upgraded and replaced. No key of the cache may move, and no
// warning may last over 75 seconds.
func TestRoutineWork(t *testing.T) { runJourney(t, (*cluster).routineWork) }

func TestFiles(t *testing.T)      { runJourney(t, (*cluster).filesJourney) }
func TestContainers(t *testing.T) { runJourney(t, (*cluster).agentsInContainers, lastVersion(t)) }

// TestFromConsul moves two services from a real Consul, while they call each other by name.
func TestFromConsul(t *testing.T) { runJourney(t, (*cluster).moveFromConsul) }

func TestInvitations(t *testing.T) { runJourney(t, (*cluster).invitations) }

// TestBuilds has moved tags and the mistakes in Compose files that a deploy refuses, in a cluster
// of this version and the last.
func TestBuilds(t *testing.T) { runJourney(t, (*cluster).buildsJourney, lastVersion(t)) }

func TestDeploysWithCompose1(t *testing.T) { runJourney(t, deployJourney(withCompose1)) }
func TestDeploysWithCompose2(t *testing.T) { runJourney(t, deployJourney(withCompose2)) }
func TestDeploysWithProgram(t *testing.T)  { runJourney(t, deployJourney(withProgram)) }

func TestHTTPSWithHAProxy(t *testing.T) { runJourney(t, frontJourney(withHAProxy)) }
func TestHTTPSWithNginx(t *testing.T)   { runJourney(t, frontJourney(withNginx)) }

func TestWorkers(t *testing.T)      { runJourney(t, apps(workerCases)) }
func TestRequests(t *testing.T)     { runJourney(t, apps(requestCases)) }
func TestLongRequests(t *testing.T) { runJourney(t, apps(longRequestCases)) }
func TestProjects(t *testing.T)     { runJourney(t, apps(projectCases)) }
func TestInstalls(t *testing.T)     { runJourney(t, apps(installCases)) }

func TestUpgradeAndBack(t *testing.T) { runJourney(t, (*cluster).upgradeAndBack, lastVersion(t)) }

func TestOperations(t *testing.T) {
	runJourney(t, (*cluster).operations, packageVersions(t, "upgrade")...)
}
