package setup

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/config"
)

// mark precedes what init adds to a file of the user.
const mark = "# Added by gossip-lbsync init."

// facts is what a plan is made from.
type facts struct {
	Request
	files       fs.FS     // the root directory
	unit        unit      // of the load balancer; zero without systemd
	runningArgv []string  // its command line; nil if it does not run
	ipv6        bool      // the host has it
	cert        keyPair   // of the request
	http2       http2Form // of the installed nginx

	tlsPort, certbotPort uint16
	// knowsLine reports whether the installed HAProxy accepts a line of a frontend or backend.
	// After "global\n", the line is one of that section.
	knowsLine func(line string) bool
	// lookup returns the addresses of a host name in the configuration of nginx. It may be nil.
	lookup func(name string) []netip.Addr
}

func (f facts) isDir(path string) bool {
	info, err := fs.Stat(f.files, inFS(path))
	return err == nil && info.IsDir()
}

func (f facts) exists(path string) bool {
	_, err := fs.Lstat(f.files, inFS(path))
	return err == nil
}

// addresses returns where a new frontend or site listens. A port alone means both families.
func (f facts) addresses() []netip.AddrPort {
	if f.ipv6 && f.barePort() {
		return []netip.AddrPort{f.at, netip.AddrPortFrom(netip.IPv6Unspecified(), f.at.Port())}
	}
	return []netip.AddrPort{f.at}
}

// plan is the changes of a request, in an order in which the load balancer can start after each.
type plan struct {
	daemonConfig change     // the configuration of gossip-lbsync
	generated    change     // the file of the target; the planners set only its old content
	support      []change   // files that the others refer to
	balancer     []change   // the configuration of the load balancer
	obsolete     []change   // files that it no longer refers to
	notes        []string   // for the user
	warnings     []string   // the same, for standard error
	written      initRecord // after the changes

	front  front            // of the port, after the changes
	tls    []netip.AddrPort // where it has HTTPS
	newTLS []netip.AddrPort // those of tls that are new
	taken  []netip.AddrPort // by other sites of nginx
	probes []siteProbe      // for the new sites of nginx
	// routedHosts are the new names of -host for which the port has used routes from tags until now.
	routedHosts []string
	// backendMode is that of HAProxy's backend, which the request need not name.
	backendMode string

	needsHTTP     bool // the backend is new, and sends plain HTTP
	needsGRPC     bool // the same for gRPC
	renewsBackend bool // the settings of an existing backend change
	dropsTarget   bool // a removal takes its last backend

	cfg    *config.Config // after the changes, or before a removal
	target config.Target
	// restart means that the running process cannot load the files by a reload.
	restart bool
	// alreadyListens means that the configuration of the load balancer has the address already.
	alreadyListens bool
	// addsIPv6 means that the configuration gets the same port on IPv6, which it does not have yet.
	addsIPv6 bool
	// check validates the configuration. staged has a temporary file for each path that is not
	// written yet.
	check func(ctx context.Context, staged map[string]string) error
	// backendNames returns the backends or upstreams in a generated file.
	backendNames func(text []byte) []string
}

// changes returns the files whose content changes.
func (p *plan) changes() []change {
	all := slices.Concat([]change{p.daemonConfig}, p.support, []change{p.generated}, p.balancer, p.obsolete)
	return slices.DeleteFunc(all, func(c change) bool { return !c.differs() })
}

func (p *plan) note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

func (p *plan) warn(format string, args ...any) {
	p.warnings = append(p.warnings, fmt.Sprintf(format, args...))
}

// targetSpec describes a target that the configuration may lack.
type targetSpec struct {
	matches  func(config.Target) bool // reports whether a target is for the same load balancer
	settings string                   // lines of the block
	// memberBlock returns the backend or upstream block. dest is the generated file of an existing
	// target, or "" for a new target.
	memberBlock func(dest string) (string, error)
}

func (t targetSpec) block(kind, name, member string) string {
	return fmt.Sprintf("target %q %q {\n%s%s}\n", kind, name, t.settings, member)
}

// addToConfig adds the service to the configuration of gossip-lbsync, with all that it needs there.
// A load balancer gets only one target, because a reload keeps the server states of only one.
func (p *plan) addToConfig(f facts, t targetSpec) (err error) {
	if p.daemonConfig, err = readForEdit(f.files, f.Config); err != nil {
		return err
	}
	blocks, err := config.Outline(f.Config, p.daemonConfig.old)
	if err != nil {
		return err
	}
	find := func(kind string, labels ...string) int {
		return slices.IndexFunc(blocks, func(b config.Block) bool {
			return b.Type == kind && (labels == nil || slices.Equal(b.Labels, labels))
		})
	}

	// Look for the target of this load balancer. A configuration without targets cannot be parsed.
	var target config.Target
	hasTarget := false
	if find("target") >= 0 {
		cfg, err := config.Parse(f.Config, p.daemonConfig.old)
		if err != nil {
			return err
		}
		target, hasTarget = t.choose(cfg.Targets, f.Name)
	}

	// Add the backend to that target, unless it is there already.
	if hasTarget {
		if err := f.checkExtensible(target); err != nil {
			return err
		}
		if serviceOf(target, f.Name) == "" {
			block, err := t.memberBlock(target.Files[0].Dest)
			if err != nil {
				return err
			}
			p.daemonConfig.insert(blocks[find("target", f.Kind, target.Name)].End, block)
		}
	}

	// Append the blocks that are missing.
	if find("source") < 0 {
		p.daemonConfig.add("source \"gossip\" {}\n")
	}
	if find("service", f.Service) < 0 {
		block := serviceBlock(f.Service, f.Mode)
		if f.Routes {
			block = routesBlock(f.Domains)
		}
		p.daemonConfig.add(block)
	}
	if hasTarget {
		return p.open(f, target.Name)
	}

	// Append a new target with the backend.
	name := freeName("edge", func(name string) bool { return find("target", f.Kind, name) >= 0 })
	block, err := t.memberBlock("")
	if err != nil {
		return err
	}
	p.daemonConfig.add(t.block(f.Kind, name, block))
	return p.open(f, name)
}

// open reads the target with that name from the planned configuration, and its record.
func (p *plan) open(f facts, name string) (err error) {
	if err := p.parse(f, name); err != nil {
		return err
	}
	p.written, err = readRecord(f.files, p.target)
	return err
}

// recordBlocks records the blocks of the service and of its backend or upstream, unless they were
// edited. backendBlocks has the texts that this version may write for the latter.
func (p *plan) recordBlocks(f facts, backendBlocks []string) {
	p.written.putFound(serviceKey(f.Service), p.daemonConfig, p.serviceText(f, p.backendMode))
	p.written.putFound(backendKey(f.Name), p.daemonConfig, backendBlocks...)
}

// serviceText returns the block that this version writes for the service of the request.
func (p *plan) serviceText(f facts, mode string) string {
	if f.Routes {
		return routesBlock(domainsOf(p.cfg))
	}
	return serviceBlock(f.Service, mode)
}

// choose returns the target of this load balancer. If there are several, it prefers the one that
// has the backend already, and else the first.
func (t targetSpec) choose(targets []config.Target, backend string) (config.Target, bool) {
	for _, target := range targets {
		if t.matches(target) && serviceOf(target, backend) != "" {
			return target, true
		}
	}
	if i := slices.IndexFunc(targets, t.matches); i >= 0 {
		return targets[i], true
	}
	return config.Target{}, false
}

// checkExtensible returns an error if init cannot use an existing target for the service.
func (f facts) checkExtensible(target config.Target) error {
	service := serviceOf(target, f.Name)
	switch {
	case service != "" && service != f.Service:
		return fmt.Errorf("%s uses the name %s for service %s; choose another with -name", f.Config, f.Name, service)
	case target.Files[0].Template != "":
		return fmt.Errorf("target %s in %s has a template, which init cannot extend; add the service by hand",
			target.ID(), f.Config)
	case target.Reload.Timeout == 0:
		return fmt.Errorf("target %s in %s has no reload block; add one", target.ID(), f.Config)
	}
	return nil
}

// parse reads the planned configuration of gossip-lbsync, and the file of the target with that name.
func (p *plan) parse(f facts, name string) (err error) {
	if p.cfg, err = config.Parse(f.Config, p.daemonConfig.next); err != nil {
		return err
	}
	i := slices.IndexFunc(p.cfg.Targets, func(o config.Target) bool { return o.Kind == f.Kind && o.Name == name })
	p.target = p.cfg.Targets[i]
	if p.generated, err = readForEdit(f.files, p.target.Files[0].Dest); err != nil {
		return err
	}
	return p.checkGenerated(f)
}

// checkGenerated returns an error if writing the file of the target would remove configuration.
func (p *plan) checkGenerated(f facts) error {
	c := p.generated
	if first, _, _ := bytes.Cut(c.old, []byte("\n")); len(c.old) > 0 && !bytes.Contains(first, []byte("gossip-lbsync")) {
		return fmt.Errorf("%s was not written by gossip-lbsync; rename it, or choose another directory with -dir", c.path)
	}
	for _, name := range p.backendNames(c.old) {
		if serviceOf(p.target, name) == "" && !isNumbered(p.target, name) {
			return fmt.Errorf("%s has servers for %s, which %s lacks, so they would be lost; "+
				"restore that file, or delete %[2]s from the configuration of %[4]s",
				c.path, name, f.Config, f.Kind)
		}
	}
	return nil
}

// serviceOf returns the service of a backend or upstream; empty if there is none.
func serviceOf(t config.Target, name string) string {
	if t.HAProxy != nil {
		for _, b := range t.HAProxy.Backends {
			if b.Name == name {
				return b.Service
			}
		}
	}
	if t.Nginx != nil {
		for _, u := range t.Nginx.Upstreams {
			if u.Name == name {
				return u.Service
			}
		}
	}
	return ""
}

// freeName returns the name, with a number if it is taken.
func freeName(name string, taken func(string) bool) string {
	free := name
	for n := 2; taken(free); n++ {
		free = fmt.Sprintf("%s-%d", name, n)
	}
	return free
}

// hclText formats a text for HCL.
func hclText(text string) string {
	return strings.NewReplacer("${", "$${", "%{", "%%{").Replace(strconv.Quote(text))
}

// option returns the value of the last option of that name in a command line.
func option(argv []string, name string) (value string) {
	for i := 1; i < len(argv); i++ {
		if argv[i-1] == name {
			value = argv[i]
		}
	}
	return value
}
