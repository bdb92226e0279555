package setup

import (
	"context"
	"fmt"
	"hash/crc32"
	"net/netip"
	"regexp"
	"slices"

	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/lbsync/internal/adapter"
)

// nginx only warns if two sites have one name, and no response shows which site has sent it. So a site
// that gets new requests is first loaded with one more line, which answers a probe. A second reload
// takes the line away: clients must not use it, and version 0.11.0 would take it for an edit.

const (
	probePrefix = "/lbsync-probe-"
	probeStatus = 299 // no site sends it for other reasons
	// unknownName is for the site that gets all other names.
	unknownName = "lbsync-probe.invalid"
)

var (
	serverStart = regexp.MustCompile(`(?m)^[ \t]*server\s*\{`)
	// probeLine matches the line of any site, which a run that was killed may have left.
	probeLine = regexp.MustCompile(`\n    if \(\$request_uri = ` + probePrefix + `\w+/\) \{ return \d+; \}`)
)

// siteProbe is a request that only one site answers.
type siteProbe struct {
	file         string // of the site
	scheme, host string
	at           netip.AddrPort
}

// probePath returns a path, without its final slash, that differs for each site.
func probePath(file string) string {
	return fmt.Sprintf("%s%08x", probePrefix, crc32.ChecksumIEEE([]byte(file)))
}

// withProbeLine returns the text of a site with the line at the start of its server block. There it
// runs before the user's redirects and access rules.
func withProbeLine(site change) []byte {
	start := serverStart.FindIndex(site.next)
	if start == nil {
		return site.next
	}
	line := fmt.Appendf(nil, "\n    if ($request_uri = %s/) { return %d; }", probePath(site.path), probeStatus)
	return slices.Concat(site.next[:start[1]], line, site.next[start[1]:])
}

// planProbes plans a probe for each protocol with which a site gets new requests, if any other site
// could take them.
func (n *sitePlanner) planProbes(s site) {
	alone := !slices.ContainsFunc(n.others, func(o directive) bool { return !isWelcomePage(n.files, o) })
	if n.Remove || s.backend != n.Name || alone || len(s.plain) == 0 {
		return
	}
	if s.host == "" {
		if n.old.fallback == "" {
			n.probes = append(n.probes, siteProbe{s.file.path, "http", unknownName, s.plain[0]})
		}
		return
	}

	before := n.old.route(s.host)
	if before.host == "" {
		n.probes = append(n.probes, siteProbe{s.file.path, "http", s.host, s.plain[0]})
	}
	// Without a client certificate, a request would not reach the line.
	mayNeedCertificate := slices.Contains(arguments(n.all, "ssl_verify_client"), "on")
	if len(s.tls) > 0 && !before.secure() && !mayNeedCertificate {
		n.probes = append(n.probes, siteProbe{s.file.path, "https", s.host, s.tls[0]})
	}
}

// activateSites makes nginx load its files, and returns an error unless each new site gets its requests.
func (r *run) activateSites(ctx context.Context) error {
	if err := r.writeProbed(withProbeLine); err != nil {
		return err
	}
	if err := r.activate(ctx); err != nil {
		return err
	}
	if err := r.await(ctx, r.sendProbes); err != nil {
		return err
	}

	if err := r.writeProbed(func(site change) []byte { return site.next }); err != nil {
		return err
	}
	if err := r.reload(ctx, adapter.Cause{Reason: "init has tested its sites"}); err != nil {
		return fmt.Errorf("cannot reload %s: %w", r.Kind, err)
	}
	return nil
}

// writeProbed replaces the file of each site that has a probe. run.write has registered how to undo that.
func (r *run) writeProbed(content func(site change) []byte) error {
	for _, c := range r.balancer {
		if !slices.ContainsFunc(r.probes, func(p siteProbe) bool { return p.file == c.path }) {
			continue
		}
		if err := safefile.Write(c.path, content(c), safefile.Options{}); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) sendProbes(ctx context.Context) error {
	for _, p := range r.probes {
		url := p.scheme + "://" + p.host
		status, err := head(ctx, url+probePath(p.file), localExcept(p.at, r.taken).String())
		if err != nil {
			return fmt.Errorf("the site in %s does not answer for %s: %w", p.file, url, err)
		}
		if status != probeStatus {
			return fmt.Errorf("another site than that in %s answers for %s; compare the server_name and listen lines in `nginx -T`",
				p.file, url)
		}
	}
	return nil
}
