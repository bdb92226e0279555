package journeys

import (
	"strings"
	"time"
)

// startPebble stands in for Let's Encrypt. It sends a challenge to port 80 for each order.
const startPebble = `./issue 1 outside >pebble.pem
echo '{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80, "tlsPort": 443,
	"certificate": "pebble.pem", "privateKey": "pebble.pem"}}' >pebble.json
echo 10.0.0.13 www.example.com | sudo tee -a /etc/hosts
sudo systemd-run -d -u pebble -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 -E PEBBLE_AUTHZREUSE=0 pebble -config pebble.json
curl -fsS --retry 60 --retry-connrefused --retry-delay 1 https://outside:15000/roots/0 | sudo tee -a /etc/ssl/certs/ca-certificates.crt`

const trustAuthority = "ssh outside cat authority.crt | sudo tee -a /etc/ssl/certs/ca-certificates.crt"

// usePebble also answers the questions of certbot.
const usePebble = trustAuthority + `
sudo tee -a /etc/letsencrypt/cli.ini <<END

server = https://outside:14000/dir
agree-tos = true
register-unsafely-without-email = true
END`

const certbotChain = "/etc/letsencrypt/live/www.example.com/fullchain.pem"

func (f *front) serial(path string) string {
	f.Helper()
	return f.run(edge, "sudo openssl x509 -noout -serial -in "+path)
}

// presents waits until a client gets a certificate for a name, and can verify it.
func (f *front) presents(name, serial string) {
	f.Helper()
	f.await(outside, "openssl s_client -verify_return_error -connect "+name+":443 </dev/null >served; openssl x509 -noout -serial -in served", serial)
}

func (f *front) certbotForWeb() string {
	return f.adapt(application, "certbot", "shop.example", "www.example", "shop", "web")
}

func (f *front) certbot() {
	f.run(outside, startPebble)
	f.run(edge, usePebble)
	if out := f.ends(0, f.forKind(f.certbotForWeb()), "serves web at https://www.example.com."); strings.Contains(out, "may fail") {
		f.Error("init warns about the settings of the recipe")
	}
	f.presents("www.example.com", f.serial(certbotChain))
	f.startClients(shopURL, apiURL, webURL)
}

// renewal does what the timer of certbot does, beside a further load of 100 requests a second.
func (f *front) renewal() {
	old, load := f.serial(certbotChain), f.startLoadEvery(10*time.Millisecond, webURL)
	f.ends(0, "sudo certbot renew --force-renewal --no-random-sleep-on-renew")
	renewed := f.serial(certbotChain)
	if renewed == old {
		f.Fatal("certbot has kept the certificate")
	}
	f.presents("www.example.com", renewed)
	f.noneFailed(append(load.until(time.Now().Add(time.Second)), load.stop()...))
}

func (f *front) renewalWithoutReload() {
	const name, path = "api.example.com", "/root/api.pem"
	command := f.command("api -host " + name + " -cert " + path)
	f.issue(path, 3, name)
	old := f.serial(path)
	f.run(edge, command)
	f.issue(path, 90, name)
	f.reports(time.Now(), db, "fault", "api", "certificate", name, edge)
	f.presents(name, old)

	f.run(edge, command)
	f.presents(name, f.serial(path))
	f.reportsNothing(time.Now(), db, "api")
}
