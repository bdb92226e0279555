package journeys

import (
	"strings"
)

// builds has the faults of images and Compose files that a health check cannot see. web-1 has this
// version, and is the first host of each deploy. The other hosts keep the last version.
type builds struct{ *app }

const (
	buildsImage = "registry.example.com/app"

	// The database gets ${RELEASE} through a variable of .env.
	buildsProject = `
  web:
    image: ` + buildsImage + `:${RELEASE}
    ports: ["8080:8080"]
    restart: unless-stopped
    stop_signal: SIGKILL
    env_file: web.env
    volumes: ["./data:/data", "uploads:/uploads"]
  db: {image: "app:v1", command: work, restart: always, stop_signal: SIGKILL, env_file: .env}
volumes: {uploads: {name: uploads}}`

	// forgetForum makes a host like a new one.
	forgetForum = `sudo gossip service init forum -remove
		docker rm -fv forum-web-1; docker rmi ` + buildsImage + `:code; sudo sh -c 'rm -f /var/lib/gossip-install/forum.*'
		`

	// push TAG ANSWER [FILE [VOLUME]] pushes an image with a VOLUME, by default /code. There, FILE has
	// ANSWER and two links. As with buildx, the tag names an index. It moves only in the registry.
	pushBuild = `push() {
		name=` + buildsImage + `:$1
		mkdir -p app/code; rm -f app/code/*; [ -z "$3" ] || (cd app/code; echo $2 >$3; ln $3 hard; ln -s $3 soft)
		tar -C app -c . | docker import -c 'CMD ["serve"]' -c 'ENV PATH=/bin' -c "ENV VERSION=$2" -c "VOLUME ${4:-/code}" - $name-$2
		sudo docker push -q $name-$2
		sudo docker manifest create --insecure $name $name-$2; sudo docker manifest push --insecure --purge $name
	}
	`
)

func (c *cluster) buildsJourney() {
	c.needCompose2()
	b := builds{&app{cluster: c, name: "forum", port: 8080, hosts: []string{web1, web2}}}
	c.startClusterOf(lastVersion(c.T), web2, edge)
	c.run(outside, startRegistry)
	c.provideImages(b.hosts...)
	c.follow(deployRecipes, "docker login", b.hosts...)
	b.push("v1 v1", "v2 v2")
	b.onAll(`echo 'PASSWORD=a${OPTIONAL}' | sudo tee web.env; echo 'TAG=${RELEASE}' | sudo tee .env`)
	b.write("compose.yaml", buildsProject)
	b.onAll(initApp)
	b.deploy(0, "v1 -watch 1s -force") // later deploys accept the unset variable

	// Each version coordinates a deploy. The last one has written the record of v1.
	c.installVersion(packageVersions(c.T, threeHosts)[0], web1)
	b.lists(b.name, "ready", "v1", web1)
	b.fromWeb1(0, "v1", "Nothing to deploy")
	b.deploy(0, "v2 -watch 1s", "Deployed")
	b.deploy(0, "v2", "Nothing to deploy")
	b.push("v3 v3")
	if out := b.fromWeb1(0, "v3 -watch 1s", "Deployed"); strings.Contains(out, "web-1: the anonymous") {
		c.Error("web-1 warns of an empty volume")
	}
	b.answers("v3", b.hosts...)

	b.movedTag()
	b.refusals()
	b.lateHost()
	b.loadedImage()
	b.droppedVolume()

	c.machine("cut", web2)
	c.await(web1, "gossip members -status failed", web2)
	b.fromWeb1(1, "-restart -watch 1s -force", "except on web-2")
	c.run(web1, "sudo gossip force-leave web-2")
	b.fromWeb1(0, "-restart -watch 1s -force", "Deployed")
}

func (b builds) push(list ...string) {
	b.Helper()
	b.run(web2, pushBuild+"push "+strings.Join(list, "; push "))
}

func (b builds) fromWeb1(code int, arguments string, words ...string) string {
	b.Helper()
	return b.endsOn(web1, code, "sudo gossip deploy forum "+arguments, words...)
}

// movedTag begins with v3 after v2, and ends with v2.
func (b builds) movedTag() {
	registry := func(signal string) { b.run(outside, "sudo systemctl kill -s "+signal+" releases") }
	b.fromWeb1(0, "v3", "Nothing to deploy")
	b.push("v3 rebuilt", "v2 rebuilt")
	b.await(web1, "! sudo gossip deploy forum v3", "has moved to another build")

	registry("STOP")
	b.fromWeb1(0, "v3", "Nothing to deploy")
	b.run(web1, "docker tag app:v1 "+buildsImage+":v3; docker rm -f forum-web-1")
	b.fromWeb1(1, "v3 -watch 1s", "Repair", "has moved")
	b.answers("v3", web1)
	registry("CONT")

	// The undo needs the earlier build from the registry, whose tag names another.
	b.run(web1, "docker rmi "+buildsImage+":v2")
	b.fromWeb1(0, "-undo", "Deployed")
	b.answers("v2", web1)
}

// lateHost sets web-1 up anew after the tag of the release has moved. First the agent installs the
// release, and then 'service init'.
func (b builds) lateHost() {
	b.fromWeb1(0, "code -watch 1s -force", "Deployed")
	b.push("code untested main")
	for _, option := range []string{" -no-wait", ""} {
		b.on(web1, forgetForum+initApp+option)
		b.lists(b.name, "ready", "code", web1)
		b.answers("code", web1)
	}
}

// loadedImage sets web-1 up anew from a copy of the tested build, while the registry is down.
func (b builds) loadedImage() {
	b.run(web1, "docker save -o /tmp/code.tar "+buildsImage+":code")
	b.run(outside, "sudo systemctl kill -s STOP releases")
	b.on(web1, forgetForum+`docker images -q `+buildsImage+` | sort -u | xargs -r docker rmi -f
		docker load -i /tmp/code.tar
		[ "$(docker image inspect -f '{{.RepoDigests}}' `+buildsImage+`:code)" = [] ] || docker info | grep -q snapshotter
		`+initApp)
	b.lists(b.name, "ready", "code", web1)
	b.answers("code", web1)
	if out := b.run(web1, "sudo gossip deploy forum -format json"); strings.Contains(out, "deploy has tested") {
		b.Error("web-1 does not recognize the build: " + out)
	}
	b.run(outside, "sudo systemctl kill -s CONT releases")
}

// droppedVolume begins with a volume that has the files of its image.
func (b builds) droppedVolume() {
	b.push("bare bare main /other/")
	b.run(web1, "docker exec forum-web-1 sh -c 'echo photo >/code/upload'")
	b.fromWeb1(1, "bare", "would lack the anonymous volume at /code, which has data")
	b.run(web1, "docker exec forum-web-1 busybox rm /code/upload")
	b.fromWeb1(0, "bare -watch 1s", "Deployed")

	// Compose does not pass on a VOLUME with a final slash, unless the service lists it.
	b.run(web1, "docker exec forum-web-1 sh -c 'echo photo >/other/upload'")
	b.fromWeb1(1, "-restart -watch 1s", "would lack the anonymous volume at /other", "volumes: [/other]")
	b.on(web1, `sudo sed -i 's|"./data|"/other", &|' compose.yaml`)
	b.fromWeb1(0, "-restart -watch 1s", "Deployed")
	b.run(web1, "docker exec forum-web-1 busybox grep photo /other/upload")
}

func (b builds) refusals() {
	defer b.untouched(b.name, web1)()
	defer b.unchanged("docker ps -aq; docker volume ls -q", web1)()
	b.push("code code main", "v4 v4")
	b.deploy(1, "code", "anonymous volume of web at /code")
	for _, tt := range []struct{ file, edit, cause string }{
		{"web.env", `s/=a/=ab$hunter-/`, "variable that is not set"},
		{"compose.yaml", `s|"./data|"./typo.conf:/app.conf:ro", &|`, "/srv/forum/typo.conf read-only"},
		{"compose.yaml", `s/name: uploads/name: "uploads-${RELEASE}"/`, "volume of web another source"},
		{"compose.yaml", `s/command: work/command: "work ${RELEASE}"/`, "db has ${RELEASE}"},
	} {
		b.on(web1, "sudo sed -i.good '"+tt.edit+"' "+tt.file)
		if out := b.deploy(1, "v4", tt.cause, "or use -force"); strings.Contains(out, "hunter") || strings.Contains(out, "applying") {
			b.Error("the refusal has a part of the password, or comes after the drain")
		}
		if tt.file == "web.env" && !strings.Contains(b.on(web1, "sudo docker compose config --quiet"), "hunter") {
			b.Error("Compose does not name the variable that the refusal omits")
		}
		b.on(web1, "sudo mv "+tt.file+".good "+tt.file)
	}
}
