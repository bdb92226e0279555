//go:build long

package journeys

import (
	"path/filepath"
	"time"
)

// ofSolo has the options of the only instance of a service. Guards and DNS hold on to such an instance
// longest.
const ofSolo = "-p 9000:8080 -l SERVICE_NAME=solo -l SERVICE_CHECK_HTTP=/health -l SERVICE_TAGS=route=shop.example.com/solo"

// soloURLs reach that service by name, through a route, and through a backend of its own.
var soloURLs = []string{"http://solo.service.gossip:9000/?get?close", "http://shop.example.com/solo?get", "http://10.0.0.13:81/?get"}

// reusedPort gives the port of an instance to the container "other", which would pass its check.
func (w watcher) reusedPort() {
	w.upload(edge, filepath.Join(workDir, "traffic"), "/usr/local/bin/traffic")
	w.run(edge, "echo 10.0.0.13 shop.example.com | sudo tee -a /etc/hosts")
	w.start("solo", ofSolo)
	w.has("solo", "passing")
	w.run(edge, "sudo gossip-lbsync init haproxy -service solo -listen :81")
	defer w.run(web2, runServer("solo", ofSolo)) // or HAProxy would stay without a server

	replace := "docker rm -f solo; " + runServer("other", "-p 9000:8080")
	w.losesPort("a running watcher", spreadTime, func() { w.run(web1, replace) })
	w.losesPort("a frozen watcher", spreadTime, func() {
		w.run(web1, "sudo systemctl kill -s STOP gossip-containers; "+replace)
	})
	w.losesPort("a stopped watcher, and a later restart of the agent", spreadTime, func() {
		w.run(web1, "sudo systemctl stop gossip-containers; "+replace)
	}, func() {
		w.run(web1, "sudo systemctl restart gossip")
	})
	w.losesPort("a stopped agent", spreadTime, func() {
		w.run(web1, "sudo systemctl stop gossip-containers gossip; "+replace+"; sudo systemctl start gossip")
	})

	// At the boot, Docker starts only "other", and no watcher runs.
	w.losesPort("a power cut", 0, func() {
		w.run(web1, `docker create --name other --hostname other -p 9000:8080 server
			printf '[Unit]\nAfter=docker.service\n[Service]\nExecStart=docker start other\n[Install]\nWantedBy=multi-user.target\n' |
				sudo tee /etc/systemd/system/other.service
			sudo systemctl enable other; sudo systemctl disable gossip-containers`)
		w.machine("cut", web1)
		w.await(edge, "gossip members -status failed", web1)
		w.machine("start", web1)
	})
	w.run(web1, "sudo systemctl disable other; sudo gossip containers on")
}

// dynamicPort stops the agent of a last instance. A restart of Docker could then give its port to another
// service, so neither DNS nor HAProxy may keep it, although it passes HAProxy's check.
func (w watcher) dynamicPort() {
	const (
		route     = "shop.example.com/lone"
		status    = "curl -s -o /dev/null -w 'status %{http_code}' -H 'Host: shop.example.com' 'http://10.0.0.13/lone?get'"
		addresses = `echo "[$(dig +short lone.service.gossip)]"`
	)
	w.start("lone", "-p 8080 -l SERVICE_NAME=lone -l SERVICE_CHECK_HTTP=/health -l SERVICE_TAGS=route="+route)
	w.await(edge, status, "status 200")
	w.await(edge, addresses, "[10.0.0.11]")

	w.run(web1, "sudo systemctl stop gossip")
	w.await(edge, status, "status 503")
	w.await(edge, addresses, "[]")
	w.run(web1, "sudo systemctl start gossip")
	w.await(edge, status, "status 200")

	w.removeAll()
	w.run(edge, "sudo gossip kv rm lbsync/routes/"+route)
}

// losesPort sends requests to solo on web-1, while takeOver replaces it. "other" may get requests only
// for a time after that; with 0, it may get none at all. Then follow further changes.
func (w watcher) losesPort(cause string, allowed time.Duration, takeOver func(), further ...func()) {
	w.Helper()
	w.run(web1, "docker rm -f other solo; sudo gossip containers on")
	w.start("solo", ofSolo)
	for _, url := range soloURLs {
		w.await(edge, "curl -fsS "+url, "solo")
	}
	load := w.startLoadOn(edge, 40*time.Millisecond, soloURLs...)

	var limit time.Time
	takeOver()
	if allowed > 0 {
		limit = time.Now().Add(allowed)
	}
	w.await(edge, "curl -fsS http://10.0.0.11:9000/", "other")
	// Two checks of the port would pass in this time.
	const watch = spreadTime + watchTime
	list := load.until(time.Now().Add(watch))
	for _, change := range further {
		change()
		list = append(list, load.until(time.Now().Add(watch))...)
	}

	wrong := append(list, load.stop()...).from("other")
	w.Logf("with %s, the other container got %d of %d requests", cause, len(wrong), len(list))
	for _, url := range soloURLs {
		if late := wrong.to(url).after(limit); len(late) > 0 {
			w.Errorf("with %s, the other container got %s", cause, late)
		}
	}
}
