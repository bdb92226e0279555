//go:build !linux && !windows

package sockets

import (
	"context"
	"fmt"
	"net/netip"
	"os/exec"
)

// list returns the addresses of all TCP listeners and UDP sockets. It runs netstat, because the
// layout of these tables is private to the kernel of macOS.
func list(ctx context.Context) ([]netip.AddrPort, error) {
	output, err := exec.CommandContext(ctx, "/usr/sbin/netstat", "-an").Output()
	if err != nil {
		return nil, fmt.Errorf("netstat: %w", err)
	}
	return parseNetstat(string(output)), nil
}
