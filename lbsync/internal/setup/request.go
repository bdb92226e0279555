package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
)

// Request is the command line of init.
type Request struct {
	Kind     string // config.KindHAProxy or config.KindNginx
	Service  string
	Listen   string
	Name     string // of the backend or upstream
	Config   string // path of the configuration of gossip-lbsync
	Unit     string // systemd service of the load balancer
	PIDFile  string // of a load balancer that runs without systemd
	Dir      string // for new files of the load balancer
	Restart  bool   // HAProxy may be restarted although it has clients
	TakeOver bool   // nginx may share the port with other sites
	DryRun   bool
	Timeout  time.Duration // of each step that waits

	at netip.AddrPort // Listen
}

// Check returns what is wrong with the request, and fills in its defaults.
func (r *Request) Check() error {
	switch {
	case r.Kind != config.KindHAProxy && r.Kind != config.KindNginx:
		return fmt.Errorf("init cannot set up %q; want haproxy or nginx", r.Kind)
	case r.Service == "" || r.Listen == "":
		return fmt.Errorf("init requires -service and -listen, for example: gossip-lbsync init %s -service web -listen :80", r.Kind)
	case r.Restart && r.Kind != config.KindHAProxy:
		return errors.New("-restart has no effect on nginx")
	case r.TakeOver && r.Kind != config.KindNginx:
		return errors.New("-take-over has no effect on haproxy")
	case r.PIDFile != "" && (r.Unit != "" || r.Restart):
		return errors.New("-unit and -restart require systemd, which is not used with -pid-file")
	}
	r.Name, r.Unit = cmp.Or(r.Name, r.Service), cmp.Or(r.Unit, r.Kind)
	for _, flag := range [][2]string{{"service", r.Service}, {"name", r.Name}} {
		if err := config.CheckLabel(flag[1]); err != nil {
			return fmt.Errorf("-%s %w", flag[0], err)
		}
	}
	text := r.Listen
	if strings.HasPrefix(text, ":") {
		text = "0.0.0.0" + text
	}
	var err error
	if r.at, err = netip.ParseAddrPort(text); err != nil || r.at.Port() == 0 || r.at.Addr().Zone() != "" || r.at.Addr().Is4In6() {
		return fmt.Errorf("-listen is %q; want :PORT or IP:PORT, such as :80", r.Listen)
	}
	for _, path := range []*string{&r.Config, &r.PIDFile, &r.Dir} {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	return nil
}

// overlap reports whether a client could reach both addresses with one connection. An IPv6
// wildcard may also accept IPv4.
func overlap(a, b netip.AddrPort) bool {
	covers := func(a, b netip.Addr) bool { return a.IsUnspecified() && (a.Is6() || b.Is4()) }
	return a.Port() == b.Port() && (a.Addr() == b.Addr() || covers(a.Addr(), b.Addr()) || covers(b.Addr(), a.Addr()))
}
