//go:build linux

package bench

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// testHost compares the processor time for 500 checked services on one host with that for 50.
func (b *bench) testHost() error {
	const few, many = 50, 500
	for _, kind := range []string{"tcp", "alias"} {
		small, err1 := b.hostCosts(few, kind)
		large, err2 := b.hostCosts(many, kind)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		for i, step := range []string{"`agent -check`", "start", "all checks fail"} {
			b.add(fmt.Sprintf("%d services with %s checks, %s: processor time", many, kind, step), "ms", noTarget, ms(large[i]))
			b.add(fmt.Sprintf("%s checks, %s: relative to %d services", kind, step, few), "", atMost(12), float64(large[i])/float64(small[i]))
		}
	}
	return nil
}

// hostCosts returns the processor time for the check of the configuration, for the start until all of
// n services pass, and until all have failed. Checks run every second.
func (b *bench) hostCosts(n int, kind string) (costs [3]time.Duration, err error) {
	const settle = 3 * time.Second // an alias follows a second later
	process, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return costs, err
	}
	web := serveHTTP(process)
	defer func() { _ = web.Close() }()
	var text strings.Builder
	for i := range n {
		check := fmt.Sprintf("tcp = %q\ninterval = \"1s\"", process.Addr())
		if kind == "alias" && i > 0 {
			check = `alias_service = "s0"`
		}
		fmt.Fprintf(&text, "service {\nname = \"s%d\"\nport = %d\ncheck {\n%s\n}\n}\n", i, 1000+i, check)
	}
	config := filepath.Join(b.dir, "host.hcl")
	if err := os.WriteFile(config, []byte(text.String()), 0o600); err != nil {
		return costs, err
	}
	verify := exec.CommandContext(b.ctx, b.set.gossip, "agent", "-check", "-bind=127.0.0.1", "-config-file="+config) //nolint:gosec // the program that the user named
	if out, err := verify.CombinedOutput(); err != nil {
		return costs, fmt.Errorf("%s: %w: %s", verify, err, out)
	}
	costs[0] = verify.ProcessState.UserTime() + verify.ProcessState.SystemTime()

	c, err := b.launch(b.gossip(agentKind{flags: []string{"-config-file=" + config}, data: true, dns: true, http: true}), 1)
	if err != nil {
		return costs, err
	}
	defer c.stop()
	w := &webCluster{cluster: c, client: &http.Client{Timeout: limit}}
	defer w.client.CloseIdleConnections()
	expect := func(critical int) error {
		text, _, err := w.call(0, http.MethodGet, "health/state/critical", "")
		if got := strings.Count(text, `"CheckID"`); err == nil && got != critical {
			return fmt.Errorf("after %v, %d of %d %s checks are critical, not %d", settle, got, n, kind, critical)
		}
		return err
	}
	b.sleep(settle)
	costs[1], err = c.agents[0].cpu()
	if err := errors.Join(err, expect(0)); err != nil {
		return costs, err
	}
	costs[2], err = c.used(func() error {
		defer b.sleep(settle)
		return web.Close()
	})
	return costs, errors.Join(err, expect(n))
}
