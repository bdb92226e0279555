package nodedir

// By default, clients on loopback get no DNS cookies; see dnsserver.Config.NoLoopbackCookies. But c-ares
// drops replies without a cookie for two minutes, once it has got one from that server. So a host whose
// agent has sent such cookies continues with that until its next boot, which ends all those programs.

// noCookies is the record.Cookies of an agent whose clients on loopback have no cookie.
const noCookies = "none"

// cookiesOf returns the record.Cookies of an agent whose clients on loopback may have a cookie.
func cookiesOf(boot string) string { return "boot " + boot }

// nextCookies returns record.Cookies for an agent that starts. last is the value of the previous run,
// and hasRun means that there was one.
func (c Config) nextCookies(last string, hasRun bool) string {
	earlierVersion := hasRun && last == "" // it has sent cookies by default
	switch {
	case c.Cookies == "off":
		return noCookies
	case c.Cookies != "", earlierVersion, last == cookiesOf(c.Boot):
		return cookiesOf(c.Boot)
	}
	return noCookies
}

// LoopbackCookies reports whether programs on this host may have a DNS cookie of the agent.
func (d *Dir) LoopbackCookies() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.record.Cookies != noCookies
}
