package journeys

// threeHosts follows that page. Its blocks that change something run once, and without a pause.
func (t *tour) threeHosts() {
	t.enter(threeHosts, "install -y nginx", web1, web2)
	for _, host := range []string{web1, web2} {
		t.run(host, "sudo systemctl enable --now nginx") // as its installation does
	}

	t.startCluster(func() {
		join := "! sudo gossip join -timeout 100ms "
		t.await(web2, join+"-seed 10.0.0.13 "+t.secret, "the connection is refused")
		t.await(web2, join+"-node web-1 "+t.secret, "has the name")
		t.await(web2, "gossip invite -new prod -seed 10.0.0.11 | { "+join+"-; }", "The key has been replaced")
	})
	t.enter(threeHosts, "service init", web1, web2)
	t.observe(threeHosts, "dig +short", edge)
	t.await(edge, "dig +short @127.0.0.1 -p 8600 web.service.gossip SRV", "80 web-1.node.gossip.")
	t.enter(threeHosts, "gossip-lbsync init", edge)
	t.observe(threeHosts, "13 | sort", edge)

	t.stopServer()
	t.fireEvent()
	t.sendFile()
}

func (t *tour) stopServer() {
	t.enter(threeHosts, "stop nginx", web2)
	t.observe(threeHosts, "gossip status", edge)
	t.observe(threeHosts, "http://web.service.gossip", edge)
	t.enter(threeHosts, "start nginx", web2)
	t.observe(threeHosts, "13 | sort", edge)
}

func (t *tour) fireEvent() {
	t.enter(threeHosts, "user:note", web1, web2)
	t.enter(threeHosts, "gossip event", edge)
	for _, host := range []string{web1, web2} {
		t.await(host, "sudo journalctl -t note", "hello")
	}
}

// sendFile also sends a file that nginx rejects. No request may fail.
func (t *tour) sendFile() {
	load := t.startLoad(viaHAProxy + "?get")
	t.enter(threeHosts, "configure-nginx", web1, web2)
	t.enter(threeHosts, "echo 'add_header", edge)
	t.enter(threeHosts, "kv put", edge)
	t.observe(threeHosts, "curl -sI", edge)

	t.await(edge, "! sudo gossip kv put -wait=3s nginx/shared.conf 'mistake;'", "test failed")
	for _, host := range []string{web1, web2} {
		t.await(host, "cat /etc/nginx/conf.d/shared.conf", "X-Cluster")
	}
	t.run(edge, "sudo gossip kv rollback nginx/shared.conf")
	t.await(web1, "sudo gossip kv get nginx/shared.conf", "X-Cluster")
	t.noneFailed(load.stop())
}
