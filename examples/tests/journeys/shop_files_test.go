package journeys

import (
	"crypto/rand"
	"encoding/base64"
	"strings"
)

// shopVolume gives the web server data that the change to files must keep.
const shopVolume = `sed -i -e '/^    ports:/a\    volumes: ["uploads:/uploads"]' -e '$a volumes: {uploads: {}}' deploy/shop/compose.yaml`

func (s *shop) pipeline(name string) pipeline {
	return pipeline{s.cluster, name, "shop", "deploy/" + name, "/srv/" + name}
}

// changeToFiles follows the end of the README, after two bad attempts. Both replace the files of the
// first host, and the second prints a secret. The other steps with files need this one.
func (s *shop) changeToFiles() {
	p, tag := s.pipeline("shop"), s.releases["shop"]
	second := s.untouched("shop", web2)
	s.prepareCI()
	s.inFolder(s.readme("keygen"), outside)
	s.inFolder("docker exec -u 0 shop-web-1 touch /uploads/invoice", web1, web2)
	kept := p.keeps(web1, web2)
	for _, bad := range [][2]string{
		{"sed -i /^SECRET_KEY/d secrets.env; touch added", "KeyError"},
		{`sed -i 's/python3 -m django migrate/printenv SECRET_KEY MISSING/' compose.yaml`, s.secretOf("SECRET_KEY")},
	} {
		p.ends(1, p.branch(bad[0]).commandWithLog(tag), web1, "keeps "+tag, "migrate has exited with 1", bad[1])
		kept()
		s.serves()
	}
	second()
	s.hides("SECRET_KEY")

	s.endsOn(outside, 0, "cd shop\n"+strings.ReplaceAll(s.readme("ssh://"), " v1 ", " "+tag+" -watch 1s "))
	for name := range s.releases {
		s.pipeline(name).delivered(web1, web2)
	}
	s.inFolder("docker exec shop-web-1 ls /uploads/invoice", web1, web2)
	p.ends(1, s.pipeline("api").command("v3"), "may not deploy api")
}

// wrongPasswordInFiles uses api, where no migration finds the mistake, and /health passes.
func (s *shop) wrongPasswordInFiles() {
	p := s.pipeline("api")
	defer p.keeps(web1, web2)()
	defer s.untouched("api", web2)()
	wrong := p.branch("sed -i 's/^DATABASE_PASSWORD=/&wrong/' secrets.env")
	p.ends(1, wrong.commandWithLog(s.releases["api"]), web1, "smoke test", "password authentication failed")
}

// newPasswordInFiles also adds a variable to the Compose file. Then Redis drops its other passwords, so
// orders are shipped only with the new one.
func (s *shop) newPasswordInFiles() {
	p, password := s.pipeline("shop"), rand.Text()
	s.run(db, "REDISCLI_AUTH="+s.secretOf("REDIS_PASSWORD")+" redis-cli acl setuser default '>"+password+"' | grep OK")
	p.deploy(s.releases["shop"], "sed -i '/^REDIS_PASSWORD=/s/=.*/="+password+"/' secrets.env\n"+
		"sed -i 's/{ALLOWED_HOSTS/{CURRENCY: EUR, ALLOWED_HOSTS/' compose.yaml")
	s.run(db, "export REDISCLI_AUTH="+password+`
		redis-cli config set requirepass $REDISCLI_AUTH | grep OK; echo requirepass $REDISCLI_AUTH | sudo tee -a /etc/redis/redis.conf`)
	p.delivered(web1, web2)
	s.inFolder("docker exec shop-web-1 printenv CURRENCY; docker exec shop-worker-1 printenv REDIS_PASSWORD | grep -x "+password, web1, web2)
	s.hides("SECRET_KEY", "DATABASE_PASSWORD", "REDIS_PASSWORD")
}

// otherCheckout has the same content, with other times and modes.
func (s *shop) otherCheckout() {
	defer s.untouched("shop", web1, web2)()
	p := s.pipeline("shop").branch("chmod 666 *; touch -d yesterday *")
	p.ends(0, p.command(s.releases["shop"]), "Nothing to deploy")
}

func (s *shop) secretOf(variable string) string {
	s.Helper()
	return s.run(outside, ". shop/deploy/shop/secrets.env; echo $"+variable)
}

// hides searches for secrets on the host that has printed one, and on the driver of the deploys.
func (s *shop) hides(variables ...string) {
	s.Helper()
	forms := map[string]string{}
	for _, name := range variables {
		secret := s.secretOf(name)
		forms[secret] = name
		for i := range 3 { // a longer text in base64 contains one of these
			forms[base64.StdEncoding.EncodeToString([]byte(secret[i:i+21]))] = name
		}
	}
	for _, script := range []string{
		"sudo find /var/lib/gossip /etc/gossip -type f -exec cat {} + || true", // files can vanish
		"sudo gossip backup -",
		"sudo journalctl -a",
		"gossip deploy shop; gossip status || true",
		`key=key=deploy/shop/release
		for route in view attention rollouts checks?node=web-1 deploys?service=shop {history,replication,rollouts/diff}?$key "rollouts/status?$key&values"; do
			sudo curl -fsS "http://127.0.0.1:8500/v1/gossip/$route"
		done`,
	} {
		for _, host := range []string{web1, edge} {
			out, err := s.try(host, script, "shop")
			check(s.T, err)
			for form, name := range forms {
				if at := strings.Index(out, form); at >= 0 {
					s.Errorf("on %s, %s shows %s after %q", host, script, name, out[max(0, at-200):at])
				}
			}
		}
	}
}
