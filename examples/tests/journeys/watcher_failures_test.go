//go:build long

package journeys

import "strings"

// rebuiltImage builds the image of a running container again, unchanged. With containerd's image store,
// Docker can then drop the first image, which a watcher that starts later cannot inspect.
func (w watcher) rebuiltImage() {
	const build = `printf 'FROM server\nLABEL SERVICE_TAGS=primary' | docker build -q -t rebuilt -`
	w.run(web1, "sudo systemctl stop gossip-containers\n"+build+"\ndocker run -d --name rebuilt -p 8080 -l SERVICE_NAME=rebuilt rebuilt\n"+build)
	_, dropped := w.try(web1, "docker image inspect $(docker inspect -f '{{.Image}}' rebuilt)", "")
	hasManifest := strings.Contains(w.run(web1, "docker inspect rebuilt"), "ImageManifestDescriptor")
	w.Logf("Docker has dropped the image: %t; it names the manifest: %t", dropped != nil, hasManifest)

	w.run(web1, "sudo systemctl start gossip-containers")
	if dropped != nil && !hasManifest {
		w.await(web1, "gossip status", "cannot publish the container rebuilt")
		return
	}
	w.has("rebuilt", "passing")
	w.await(edge, "gossip service ls -all rebuilt | { ! grep primary; }", "")
}

// privateAgent gives the agent a Unix socket that only its own user can open. Until the watcher knows the
// path, it cannot report, and no instance shows that.
func (w watcher) privateAgent() {
	const (
		socket  = "unix:///run/gossip/rpc.sock"
		setting = "/etc/gossip/agent.d/socket.hcl"
		dropIns = "/etc/systemd/system/gossip-containers.service.d"
		restart = "sudo systemctl daemon-reload; sudo systemctl restart gossip gossip-containers"
	)
	defer w.run(web1, "sudo rm -rf "+setting+" "+dropIns+"; "+restart)
	w.install(web1, setting, `rpc_addr = "`+socket+`"`)
	w.runLong(web1, "sudo systemctl restart gossip\n"+
		"until sudo gossip status -rpc-addr "+socket+" | grep 'watcher of containers on web-1 has been silent'; do sleep 1; done")

	w.run(web1, "sudo mkdir -p "+dropIns)
	w.install(web1, dropIns+"/socket.conf", "[Service]\nEnvironment=GOSSIP_RPC_ADDR="+socket)
	w.run(web1, restart)
	w.start("private", "-p 8080 -l SERVICE_NAME=private")
	w.has("private", "passing")
}
