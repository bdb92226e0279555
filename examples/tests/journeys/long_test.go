//go:build long

package journeys

import "testing"

func init() { long = true }

func TestApplication(t *testing.T) { runJourney(t, (*cluster).applicationJourney) }
func TestFaults(t *testing.T)      { runJourney(t, (*cluster).faultsJourney) }
func TestTerraform(t *testing.T)   { runJourney(t, (*cluster).terraformRecipe) }
func TestShop(t *testing.T)        { runJourney(t, (*cluster).shopJourney) }
func TestRoutineWork(t *testing.T) { runJourney(t, (*cluster).routineWork) }
func TestFiles(t *testing.T)       { runJourney(t, (*cluster).filesJourney) }
func TestContainers(t *testing.T)  { runJourney(t, (*cluster).agentsInContainers, lastVersion(t)) }
func TestFromConsul(t *testing.T)  { runJourney(t, (*cluster).moveFromConsul) }
func TestInvitations(t *testing.T) { runJourney(t, (*cluster).invitations) }

func TestBuilds(t *testing.T) { runJourney(t, (*cluster).buildsJourney, lastVersion(t)) }

func TestDeploysWithCompose2(t *testing.T) { runJourney(t, deployJourney(withCompose2)) }
func TestDeploysWithProgram(t *testing.T)  { runJourney(t, deployJourney(withProgram)) }

func TestHTTPSWithHAProxy(t *testing.T) { runJourney(t, frontJourney(withHAProxy)) }
func TestHTTPSWithNginx(t *testing.T)   { runJourney(t, frontJourney(withNginx)) }

func TestWorkers(t *testing.T)      { runJourney(t, apps(workerCases)) }
func TestRequests(t *testing.T)     { runJourney(t, apps(requestCases)) }
func TestLongRequests(t *testing.T) { runJourney(t, apps(longRequestCases)) }
func TestProjects(t *testing.T)     { runJourney(t, apps(projectCases)) }
func TestInstalls(t *testing.T)     { runJourney(t, apps(installCases)) }

func TestOperations(t *testing.T) {
	runJourney(t, (*cluster).operations, packageVersions(t, "upgrade")...)
}
