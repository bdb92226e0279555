package journeys

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

const (
	withHAProxy, withNginx = "haproxy", "nginx"
	webURL                 = "https://www.example.com/"
)

// front runs the shop's commands for one load balancer, and edits none of its files. The mock server
// stands in for shop and api. As web, it has WebSockets, and a page with the headers of the request.
type front struct {
	*shop
	kind      string
	whole     *testing.T // of the journey
	idleSince time.Time  // of the WebSocket
}

// frontJourney has one WebSocket open from the deploy to the step of its name, through all reloads.
func frontJourney(kind string) func(*cluster) {
	return func(c *cluster) {
		f := &front{shop: &shop{journey: &journey{cluster: c}}, kind: kind, whole: c.T}
		f.setUp()
		f.take([]step{
			{"other names", f.otherNames},
			{"certbot", f.certbot}, {"deploy beside a WebSocket", f.deployBesideWebSocket}, {"renewal", f.renewal},
			{"claimed headers", f.claimedHeaders}, {"refusals", f.refusals}, {"repeated commands", f.repeated},
			{"redis", f.redis}, {"renewal without a reload", f.renewalWithoutReload}, {"removal", f.removal},
			{"idle WebSocket", f.idleWebSocket}, {"reboot", f.reboot},
		})
	}
}

// forKind adapts commands for HAProxy.
func (f *front) forKind(script string) string {
	if f.kind == withHAProxy {
		return script
	}
	return strings.NewReplacer(withHAProxy, f.kind, " -restart", "").Replace(script)
}

func (f *front) command(options string) string {
	return "sudo gossip-lbsync init " + f.kind + " -service " + options
}

const mockShop = `sudo systemd-run -u shop -E PORT=8000 -E HTTPS_ONLY=1 traffic serve /srv
sudo systemd-run -u api -E PORT=8001 -E HTTPS_ONLY=1 traffic serve /srv
printf '#!/bin/sh\nsystemctl restart api\n' | sudo install /dev/stdin /usr/local/bin/install-api
sudo gossip service init shop -port 8000 -check https://shop.example.com/health
sudo gossip service init api -port 8001 -check https://api.example.com/health \
	-run /usr/local/bin/install-api`

func (f *front) setUp() {
	f.serve(web1, web2)
	f.provideDatabases()
	f.inFolder(mockShop, web1, web2)
	f.addWeb(web1, web2)
	f.run(outside, shopAuthority)
	f.issue(shopPEM, 90, shopNames)
	f.runLong(edge, "sudo gossip deploy api v1 -watch 1s")
	f.run(edge, map[string]string{withHAProxy: untidyHAProxy, withNginx: "sudo systemctl disable --now haproxy\n" + untidyNginx}[f.kind])
	f.ends(0, f.forKind(f.readme("gossip-lbsync init")), "serves shop at https://shop.example.com.", "serves api at https://api.example.com.")
	f.startClients(shopURL, apiURL)
}

// startClients replaces the load.
func (f *front) startClients(urls ...string) {
	f.Helper()
	if f.load != nil {
		f.noneFailed(f.load.stop())
	}
	step := f.T
	defer func() { f.T = step }()
	f.T = f.whole // the load outlives the step
	f.load = f.startLoadEvery(2*lightInterval, urls...)
}

// answers waits for a status and the target of a redirect. After a reload, an old worker can still answer.
func (f *front) answers(host, request, want string) {
	f.Helper()
	f.await(host, "curl -sS -o /dev/null -w '<%{http_code}%{redirect_url}>' "+request, "<"+strings.ReplaceAll(want, " ", "")+">")
}

func (f *front) otherNames() {
	f.answers(outside, "http://10.0.0.13/", "404")
	f.answers(outside, "-k https://10.0.0.13/", "404")
	f.answers(outside, "-H 'Host: API.example.com:443' https://api.example.com/orders", "200")
	f.answers(outside, "http://api.example.com/orders?a=b", "308 https://api.example.com/orders?a=b")
	f.await(outside, "curl -fsSI "+apiURL, "HTTP/2 200")
	f.answers(outside, map[string]string{withHAProxy: "-k https://edge:8443/", withNginx: "http://edge:8081/"}[f.kind], "200")
}

// deployBesideWebSocket leaves the WebSocket with an old worker. A drain that waits for that worker
// takes 55 s. The other clients reconnect: their idle connections could still reach a drained server,
// so a drain must wait for them. With nginx, they keep no connection: an old worker of version 1.22 goes on
// serving HTTP/2 on one whose handshake has overlapped a reload.
func (f *front) deployBesideWebSocket() {
	f.run(outside, `mkfifo frames
		openssl s_client -quiet -verify_return_error -connect www.example.com:443 <>frames >websocket 2>&1 &
		printf '%s\r\n' 'GET /?reply HTTP/1.1' 'Host: www.example.com' 'Connection: Upgrade' 'Upgrade: websocket' \
			'Sec-WebSocket-Version: 13' 'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==' '' >frames`)
	f.await(outside, "cat websocket", "HTTP/1.1 101")
	f.idleSince = time.Now()
	if f.kind == withNginx { // it needs a ping each minute
		f.run(outside, `while sleep 60 && [ -p frames ]; do printf '\x89\x80mask' 1<>frames; done >/dev/null 2>&1 &`)
	}
	f.run(edge, fmt.Sprintf(`master=$(systemctl show -P MainPID %s)
		printf 'pid=%%s,\n' $(cat /proc/$master/task/$master/children) >old-workers; sudo systemctl reload %[1]s`, f.kind))
	f.await(edge, "sudo ss -ltnp | { ! grep -f old-workers; }", "")
	if f.kind == withNginx {
		f.startClients("https://shop.example.com/?close", "https://api.example.com/orders?close", webURL+"?close")
		defer f.startClients(shopURL, apiURL, webURL)
	} else {
		f.startClients(shopURL, apiURL, webURL)
	}

	out := f.ends(0, "sudo gossip deploy api -restart -watch 1s")
	f.run(edge, "sudo ss -tnp dport :8080 | grep -f old-workers")
	for _, host := range []string{web1, web2} {
		// The deploy can skip the line of a short phase.
		var began, ended time.Duration
		lines := regexp.MustCompile(`(?m)^ *(\S+s) +`+host+` +(\w+)`).FindAllStringSubmatch(out, -1)
		for i, line := range lines {
			at, err := time.ParseDuration(line[1])
			if check(f.T, err); i == 0 {
				began = at
			}
			if ended = at; line[2] != "draining" {
				break
			}
		}
		if len(lines) == 0 || ended-began > 15*time.Second {
			f.Errorf("the drain of %s took %v, in %d lines", host, ended-began, len(lines))
		}
	}
}

func (f *front) idleWebSocket() {
	f.noneFailed(f.load.until(f.idleSince.Add(2 * time.Minute)))
	f.run(outside, `: >websocket; printf '\x81\x80mask' 1<>frames`)
	f.await(outside, "cat websocket", "web-")
}

// claimedHeaders makes db a proxy that ends TLS, and passes requests to port 80.
func (f *front) claimedHeaders() {
	const (
		curl   = "curl -fsS -H 'X-Forwarded-For: 192.0.2.1' -H 'X-Real-IP: 192.0.2.1' "
		secure = "--connect-to ::edge: -H 'X-Forwarded-Proto: https' "
		page   = "http://shop.example.com/"
	)
	distrusted := func() {
		f.await(outside, curl+"-H 'X-Forwarded-Proto: http' -H 'Host: www.example.com:8443' "+webURL+"headers", "www.example.com:8443 [10.0.0.1] [https] []")
		f.answers(outside, secure+page, "308 https://shop.example.com/")
	}
	distrusted()
	f.answers(db, secure+page, "308 https://shop.example.com/")

	f.run(edge, f.command("shop -host shop.example.com -trusted-proxy 10.0.0.16/32"))
	f.await(db, curl+secure+"http://www.example.com/headers", "www.example.com [192.0.2.1] [https] [192.0.2.1]")
	f.answers(db, secure+page, "200")
	f.answers(db, strings.ReplaceAll(secure, "https", "http")+page, "308 https://shop.example.com/")
	f.answers(db, "http://edge/lbsync-health", "200")
	distrusted()
}

// keepsConfiguration returns a function that fails the test if init has changed a file, or if the load
// balancer has a new worker.
func (f *front) keepsConfiguration() func() {
	return f.unchanged(fmt.Sprintf(`sudo find /etc/{gossip,%s,default,letsencrypt/renewal-hooks} ! -type d ! -name '*lbsync.c*' -printf '%%p %%T@\n' | sort
		master=$(systemctl show -P MainPID %[1]s); xargs -n 1 </proc/$master/task/$master/children | sort -n | tail -n 1`, f.kind), edge)
}

func (f *front) refusals() {
	defer f.keepsConfiguration()()
	f.issue("other.pem", 90, "other.example.com")
	f.issue("expired.pem", -1, shopNames)
	f.run(edge, "sudo openssl x509 -in "+shopPEM+" -outform DER >binary.pem; sudo head -n -2 "+shopPEM+" >cut.pem; ln -s gone dangling.pem")
	for options, want := range map[string]string{
		"-cert other.pem":                      "is not valid for shop.example.com",
		"-cert expired.pem":                    "expired at",
		"-cert binary.pem":                     "requires the PEM format",
		"-cert cut.pem":                        "damaged PEM block",
		"-cert dangling.pem":                   "cannot read /home/admin/dangling.pem",
		"-cert-key other.pem -cert " + shopPEM: "does not fit",
	} {
		f.ends(1, f.command("shop -host shop.example.com "+options), want)
	}
	for _, name := range []string{`'a b'`, `'a"b'`, `"a'b"`, `$'a\nb'`} {
		f.ends(64, f.command("shop -host "+name), "want one name")
	}
}

// repeated includes the commands that lack a later -cert or -trusted-proxy.
func (f *front) repeated() {
	defer f.keepsConfiguration()()
	for line := range strings.Lines(f.readme("gossip-lbsync init") + "\n" + f.certbotForWeb()) {
		if strings.Contains(line, "gossip-lbsync") {
			f.ends(0, f.forKind(line), "Nothing to change.", " at https://")
		}
	}
}

// redis needs -name, because the untidy HAProxy has a section with the name of the service.
func (f *front) redis() {
	f.ends(1, f.command("redis -name queue -listen :6379"), "`init haproxy` with -mode tcp")
	if f.kind != withHAProxy {
		return
	}
	command := strings.ReplaceAll(f.block("docs/reference/lbsync/databases.md", "-mode tcp"), "10.0.0.5", "10.0.0.13")
	f.ends(1, command, "-name")
	f.ends(0, command+" -name queue")
	f.inFolder(`. ./secrets.env; export REDISCLI_AUTH=$REDIS_PASSWORD
		redis-cli -h edge set color blue; redis-cli get color | grep -x blue`, db)
}

func (f *front) removal() {
	f.startClients(shopURL, webURL)
	remove := f.forKind(f.block("docs/reference/lbsync/load-balancers.md", "-remove"))
	f.ends(0, remove)
	f.answers(outside, "-k "+apiURL, "404")
	f.answers(outside, "http://api.example.com/", "404")
	f.endsOn(edge, 1, "sudo grep -rw api --exclude '*.bak' --exclude '*lbsync.c*.*' /etc/gossip/lbsync.hcl /etc/"+f.kind)
	defer f.keepsConfiguration()()
	f.ends(0, remove, "Nothing to change")
}

// redirectCheck leaves a check as an older "service init" has written it.
// Without the scheme, shop redirects it to the load balancer.
const redirectCheck = trustAuthority + `
echo 10.0.0.13 shop.example.com | sudo tee -a /etc/hosts
sudo sed -i '/redirects/d; s/, X-Forwarded-Proto = [^ ]*//' /etc/gossip/agent.d/service-shop.hcl
sudo systemctl reload gossip`

func (f *front) reboot() {
	f.inFolder(redirectCheck, web1, web2)
	f.reports(time.Now(), db, "warn", "shop", "redirect", web1, web2)
	f.noneFailed(f.load.stop())
	f.load = nil
	defer f.startClients(shopURL, webURL)
	f.machine("poweroff", edge)
	time.Sleep(6 * time.Second) // a real boot lasts for several runs of a check
	f.machine("start", edge)
	f.answers(outside, shopURL, "200")
	f.answers(outside, webURL, "200")
}
