package journeys

import (
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
)

const containersPage = "reference/agent/containers"

// pushImages stands in for the public registry, which the hosts cannot reach. It makes the images of
// the examples from the files of the host.
const pushImages = `ssh outside sudo systemctl start docker-registry
curl -fsS --retry 30 --retry-connrefused --retry-delay 1 http://10.0.0.1:5000/v2/
mkdir -p image/{bin,tmp}; cp /bin/busybox image/bin; ln -sf busybox image/bin/sh
push() { name=10.0.0.1:5000/library/$1; shift; tar -C image -c . | docker import "$@" - $name; docker push $name; docker rmi $name; }
push busybox
for tool in $(busybox --list | grep -vx busybox); do ln -sf busybox image/bin/$tool; done
push busybox:musl
find image/bin -type l ! -name sh -delete
cp -L --parents /usr/sbin/haproxy $(ldd /usr/sbin/haproxy | grep -o '/\S*') image
push haproxy:lts -c 'CMD ["/usr/sbin/haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]'`

// startDocker returns an error if the kernel of this machine cannot run containers.
func (c *cluster) startDocker(host string) error {
	c.Helper()
	if _, err := c.try(host, "sudo systemctl enable --now docker", ""); err != nil {
		return fmt.Errorf("no Docker on this machine: %w", err)
	}
	c.run(host, pushImages)
	if _, err := c.try(host, "docker run --rm busybox busybox true", ""); err != nil {
		return fmt.Errorf("no containers on this machine: %w", err)
	}
	return nil
}

// namesInContainers follows the recipe on a host that has a Compose network, and reboots it
// while its web server runs in a container.
func (j *journey) namesInContainers() {
	if j.noDocker != nil {
		j.Skip(j.noDocker.Error())
	}
	for _, block := range []string{"docker.service.d", "containers.hcl", "daemon.json"} {
		j.follow(containersPage, block, web2)
	}
	resolves := func() {
		j.Helper()
		j.run(web2, "docker-compose up -d")
		for _, container := range []string{"docker run --rm busybox", "docker-compose exec -T app"} {
			j.await(web2, container+" busybox nslookup -type=a web.service.gossip", "Address: 10.0.0.11")
			j.await(web2, container+" busybox nslookup -type=a www.example.com", "Name: www.example.com Address: 10.0.0.1")
		}
	}
	resolves()
	j.returned()
	j.run(web2, `sudo gossip service update web -- sh -c 'systemctl disable --now web; docker run -d --name web --restart always \
		--network host -v /srv:/srv -v /usr/local/bin/traffic:/bin/traffic busybox traffic serve /srv'`)
	defer j.run(web2, "sudo gossip service update web -- sh -c 'docker rm -f web; systemctl add-wants multi-user.target web; systemctl start web'")
	j.machine("reboot", web2)
	j.returned()
	resolves()
}

// agentsInContainers runs the Compose example, and then the recipes for agents in containers.
func (c *cluster) agentsInContainers() {
	c.needCompose2()
	if err := c.startDocker(edge); err != nil {
		c.Skip(err)
	}
	files, err := filepath.Glob(filepath.Join(root, "examples/containers/*"))
	check(c.T, err)
	for _, file := range files {
		c.upload(edge, file, "examples/containers/"+filepath.Base(file))
	}
	version := packageVersions(c.T, threeHosts)[0]
	archive := "gossip_" + version + "_image_" + runtime.GOARCH + ".tar"
	for _, host := range []string{web1, web2, edge} {
		c.upload(host, filepath.Join(c.packages, archive), archive)
	}

	// The hosts have no Go, so "make" copies finished files. "make build" yields the last version.
	c.run(edge, "dpkg-deb -x gossip_"+lastVersion(c.T)+"_amd64.deb package")
	c.install(edge, "/usr/local/bin/make", `#!/bin/sh
		case $1 in
		build) install -D package/usr/bin/gossip bin/gossip ;;
		release) install -D -t bin/release `+archive+` ;;
		esac`)
	c.install(edge, ".dockerignore", "*\n!bin/gossip")

	example := c.block("examples/containers/README.md", "docker compose up")
	c.composeExample(strings.ReplaceAll(example, "docker compose", "docker-compose"), func() {})
	c.installCompose2(edge)
	c.composeExample(example, c.restartExample)

	image := "gossip:" + version
	c.ownImageAndUpgrade(image)
	c.startAgentContainers(image)
	c.accessInContainers()
	c.lbsyncContainer()
	c.restartAgentContainers()

	c.run(edge, "docker exec gossip gossip event deploy v7")
	c.await(web1, "sudo cat /srv/gossip/release", "v7")

	c.drainAgentContainer()

	c.follow(containersPage, "gossip leave", web1)
	c.await(web1, "docker inspect -f '{{.State.Status}}' gossip", "exited")
	c.await(edge, "docker exec gossip gossip members -status left", web1)
}

// composeExample runs the commands of the example, as a user who looks at each result. It calls
// whileUp when both servers answer.
func (c *cluster) composeExample(script string, whileUp func()) {
	c.Helper()
	start, rest, _ := strings.Cut(strings.ReplaceAll(script, " exec ", " exec -T "), " up -d\n")
	c.run(edge, start+" up -d\ndeclare -p GOSSIP_INVITATION >~/example.env")

	for line := range strings.Lines(rest) {
		line = "(. ~/example.env; cd examples/containers\n" + line + "\n)"
		switch {
		case strings.Contains(line, "# web-1 and web-2 answer"):
			c.await(edge, "for _ in 1 2; do "+line+"; done | sort | paste -sd,", "web-1,web-2")
			whileUp()
		case strings.Contains(line, "# only web-1 answers"):
			c.run(edge, "for _ in 1 2 3 4; do "+line+"; done | grep -cx web-1 | grep -x 4")
		case strings.Contains(line, "service ls"):
			c.await(edge, line+" | grep -c passing | grep -x 2", "")
			c.run(edge, "sudo find /var/lib/docker/volumes -name kv.db -user 65532 | grep edge")
		default:
			c.run(edge, line)
		}
	}
}

// killContainer kills the program of a container, and waits until Docker has started it again. After
// "docker kill", Docker would ignore the restart policy.
func (c *cluster) killContainer(host, name string) {
	c.Helper()
	inspect := "docker inspect -f '{{.State.Pid}}' " + name + " | grep -vx 0"
	pid := c.run(host, inspect)
	c.run(host, "sudo kill -KILL "+pid)
	c.await(host, inspect+" | grep -vx "+pid, "")
}

// restartExample restarts and kills each container of the Compose example, and then restarts Docker.
func (c *cluster) restartExample() {
	c.await(edge, "(. ~/example.env; cd examples/containers; docker compose ps)", "containers-edge-1")
	c.await(edge, "docker exec containers-edge-1 gossip kv put color blue", "")
	recovers := func(cause string) {
		c.Log("after", cause)
		for _, agent := range []string{web1, web2, edge} {
			gossip := "docker exec containers-" + agent + "-1 gossip "
			c.await(edge, gossip+"service ls -all | grep -c passing | grep -x 2", "")
			c.await(edge, gossip+"kv get color", "blue")
		}
		c.await(edge, "for _ in 1 2; do curl -fsS -m 5 http://127.0.0.1:8080/; done | sort | paste -sd,", "web-1,web-2")
	}

	for name := range strings.FieldsSeq(c.run(edge, "docker ps --format '{{.Names}}' | grep ^containers-")) {
		c.run(edge, "docker restart "+name)
		recovers("a restart of " + name)
		c.killContainer(edge, name)
		recovers("a crash of " + name)
	}
	c.run(edge, "sudo systemctl restart docker")
	recovers("a restart of Docker")
}

// ownImageAndUpgrade runs the last version in an image from the Containerfile. The shipped image
// must read and write the volume of that container, and the last version must then read it again.
func (c *cluster) ownImageAndUpgrade(image string) {
	c.follow(containersPage, "Containerfile", edge)
	invitation := c.run(edge, "docker run --rm gossip invite -new own -seed 127.0.0.1 2>/dev/null")

	images := []string{"gossip", image, "gossip"}
	for i, name := range images {
		c.run(edge, "docker run -d --name=own -v own:/var/lib/gossip -e GOSSIP_INVITATION="+invitation+" "+name+" agent -node=own")
		if i == 0 {
			c.await(edge, "docker exec own gossip cluster found", "")
		} else {
			c.await(edge, "docker exec own gossip kv get writer", images[i-1]+"!")
		}
		c.await(edge, "docker exec own gossip kv put writer "+name+"!", "")
		c.run(edge, "docker stop own; docker rm own")
	}
}

// startAgentContainers follows the recipe on edge. web-1 also gets the handler of the page, and web-2
// gets published ports in place of the host's network.
func (c *cluster) startAgentContainers(image string) {
	load := findBlock(c.T, containersPage, "docker load")
	for _, host := range []string{web1, web2, edge} {
		c.run(host, "sudo systemctl start docker")
		c.await(host, load.script, load.output)
	}
	c.follow(containersPage, "invite -new", edge)
	c.run(edge, "scp invitation web-1:; scp invitation web-2:")

	const recipe = "--name=gossip"
	c.follow(containersPage, recipe, edge)
	c.follow(containersPage, "busybox:musl", web1)
	handler := c.block("docs/"+containersPage+".md", "-event-handler")
	c.run(web1, c.adapt(containersPage, recipe, "app-1", web1, "10.0.0.13", "10.0.0.11", image, image+"-sh")+" "+handler)
	c.run(web2, c.adapt(containersPage, recipe, "app-1", web2, "10.0.0.13", "10.0.0.12",
		"--network=host", "-p 7946:7946/tcp -p 7946:7946/udp"))

	c.await(edge, "docker exec gossip gossip members -status alive | wc -l", "3")
	c.follow(containersPage, "cluster found", edge)
	c.await(edge, "docker inspect -f '{{.State.Health.Status}}.' gossip | grep -x healthy.", "")
}

// accessInContainers checks that other users than that of the image need a token for values and changes.
func (c *cluster) accessInContainers() {
	c.await(web1, "docker exec gossip gossip kv put color blue", "")
	c.await(web2, "docker exec gossip gossip kv get color", "blue")
	c.await(edge, "! docker exec -u 1000 gossip gossip invite", "admin_group")
	c.await(edge, "docker exec -u 1000 gossip gossip kv ls", "color")
	c.await(edge, "! docker exec -u 1000 gossip gossip kv get color", "admin_group")
	token := c.run(web1, "docker exec gossip gossip token new ci -level write 2>/dev/null")
	c.await(edge, "docker exec -u 1000 -e GOSSIP_RPC_AUTH="+token+" gossip gossip kv put color red", "")
}

// lbsyncContainer checks that gossip-lbsync still finds new servers after either container has crashed.
func (c *cluster) lbsyncContainer() {
	c.upload(edge, filepath.Join(root, "lbsync/samples/traefik.yml.tmpl"), "/srv/lbsync/traefik.yml.tmpl")
	c.install(edge, "/srv/lbsync/lbsync.hcl", `source "gossip" {}
		service "web" {}
		target "template" "traefik" {
			services = ["web"]
			file {
				template = "traefik.yml.tmpl"
				dest     = "/srv/lb/services.yml"
			}
		}`)
	c.follow(containersPage, "--name=lbsync", edge)

	const publish = "docker exec gossip gossip tags -set role=web -set port=8080"
	c.killContainer(edge, "lbsync")
	c.run(web1, publish)
	c.await(edge, "cat /srv/lb/services.yml", "10.0.0.11:8080")

	c.killContainer(edge, "gossip")
	c.run(web2, publish)
	c.await(edge, "cat /srv/lb/services.yml", "10.0.0.12:8080")
}

// drainAgentContainer reboots a host whose agent is a container. Its instance must be drained before
// its web server stops.
func (c *cluster) drainAgentContainer() {
	for host, address := range map[string]string{web1: "10.0.0.11", web2: "10.0.0.12"} {
		c.await(host, "docker exec gossip gossip service register -name shop -port 8080 -check-http http://"+address+":8080/health", "")
	}
	const state = "docker exec gossip gossip why -service shop"
	c.await(edge, state, "2 of 2 instances")
	c.run(web1, "sudo systemctl enable docker")
	c.follow(containersPage, "gossip-drain", web1)

	// When the web server stops, it saves the list of the instances that get traffic.
	c.run(web1, `sudo mkdir -p /etc/systemd/system/web.service.d
		printf '[Service]\nExecStop=curl -fsS -o /var/tmp/at-stop http://127.0.0.1:8500/v1/health/service/shop?passing\n[Unit]\nAfter=docker.service\n' |
			sudo tee /etc/systemd/system/web.service.d/stop.conf
		sudo systemctl daemon-reload`)
	c.machine("reboot", web1)
	if listed := c.run(web1, "cat /var/tmp/at-stop"); strings.Contains(listed, `"Node":"web-1"`) || !strings.Contains(listed, `"Node":"web-2"`) {
		c.Errorf("when the web server of web-1 stops, these instances get traffic:\n%s", listed)
	}
	c.await(edge, state, "2 of 2 instances")
}

// restartAgentContainers checks that each agent returns by itself after a crash, with its entries.
func (c *cluster) restartAgentContainers() {
	for _, host := range []string{web1, web2} {
		c.killContainer(host, "gossip")
		c.await(host, "docker exec gossip gossip kv get color", "red")
		c.await(edge, "docker exec gossip gossip doctor "+host, "")
	}
}
