//go:build long

package journeys

import (
	"testing"
	"time"
)

// wholeProject has services that deploys leave alone, with each kind of file that Compose gives them.
const wholeProject = webService + `
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate: {image: "app:v1", command: [sh, /migrate.sh], volumes: ["./migrate.sh:/migrate.sh:ro"]}
  db:
    image: app:v1
    command: work
    restart: always
    env_file: db.env
    volumes: ["data:/data", "./db.conf:/db.conf:ro"]
    configs: [limits]
volumes: {data: {}}
configs: {limits: {content: small}}`

// TestProjectOfVersion5 stops all agents of that version, and then upgrades a Compose project that
// its installer has recorded.
func TestProjectOfVersion5(t *testing.T) { upgradeProject(t, "0.5.0", false) }

// TestProjectOfVersion6 is TestProjectOfVersion5 for a release with files.
func TestProjectOfVersion6(t *testing.T) { upgradeProject(t, "0.6.0", true) }

func TestProjectOfLastVersion(t *testing.T) { upgradeProject(t, lastVersion(t), true) }

// upgradeProject upgrades a host whose installer has the records of an earlier version. From the last
// version, it also goes back and up again. That must touch no container. After each change, a deploy
// with the same files must pass, and leave the database alone.
func upgradeProject(t *testing.T, earlier string, hasFiles bool) {
	runJourney(t, func(c *cluster) {
		c.needCompose2()
		a := &app{cluster: c, name: "forum", port: 8080, hosts: []string{web1}}
		present := packageVersions(c.T, threeHosts)[0]
		c.startClusterOf(earlier, edge)
		c.provideImages(web1)
		a.onAll("echo A=1 | sudo tee migrate.sh db.env db.conf")
		a.setUp(wholeProject)
		defer c.unchanged("docker inspect -f '{{.Id}} {{.State.Status}} {{.State.StartedAt}}' forum-db-1", web1)()

		options := " -watch 1s"
		deploy := func(tag string) {
			a.deploy(0, tag+options, "Deployed")
			a.answers(tag, web1)
		}
		changeToFiles := func() {
			c.run(edge, `mkdir deploy; scp 'web-1:/srv/forum/*' deploy; gossip service keygen forum
				ssh web-1 sudo gossip service init forum -key-file - <forum.host-key`)
			options += " -files deploy -key-file forum.deploy-key"
		}
		changeVersion := func(version, tag string) {
			defer a.untouched(a.name, web1)()
			if earlier == lastVersion(t) {
				c.installVersion(version, edge, web1)
			} else {
				c.installVersionAtOnce(version, edge, web1)
			}
			a.deploy(0, tag+options, "Nothing to deploy")
			a.reportsNothing(time.Now(), edge, a.name)
		}
		if hasFiles {
			changeToFiles()
			deploy("v1")
		}
		changeVersion(present, "v1")
		c.await(web1, "sudo sh -c '(cd /srv/forum && docker compose ps)'", "forum-db-1")
		deploy("v2")
		if earlier == lastVersion(t) {
			changeVersion(earlier, "v2")
			deploy("v3")
			changeVersion(present, "v3")
		}
		if !hasFiles {
			changeToFiles()
		}
		deploy("v1")
		a.deploy(0, "v1"+options, "Nothing to deploy")
	}, earlier)
}

// installVersionAtOnce stops all agents first, as an upgrade from a version before the last requires.
func (c *cluster) installVersionAtOnce(version string, hosts ...string) {
	c.Helper()
	for _, host := range hosts {
		c.run(host, "sudo systemctl stop gossip")
	}
	for _, host := range hosts {
		c.run(host, installCommand(version, host)+"\nsudo systemctl start gossip")
	}
	for _, host := range hosts {
		c.awaitVersion(version, host)
	}
}
