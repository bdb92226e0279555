package install

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/gossip/gossip/agent/api"
)

// Request installs a release through a socket, and waits for the result. If ctx or this process
// ends, the install is stopped.
func Request(ctx context.Context, socket string, order Order) error {
	if err := api.CheckRelease(order.Release); err != nil {
		return err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return fmt.Errorf("%w; run 'sudo gossip service init' again", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var a answer
	if err = json.NewEncoder(conn).Encode(request{Order: order}); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&a)
	}
	switch {
	case ctx.Err() != nil:
		return errors.New("the install was stopped")
	case err != nil:
		return fmt.Errorf("the install has no result: %w; see \"journalctl -u 'gossip-install-*'\"", err)
	case a.Error != "":
		return errors.New(a.Error)
	}
	return nil
}

// Serve answers one Request. It stops the install when the client closes the connection.
func (in Installer) Serve(ctx context.Context, from io.Reader, to io.Writer) error {
	var req request
	if err := json.NewDecoder(io.LimitReader(from, maxMessage)).Decode(&req); err != nil {
		return fmt.Errorf("invalid request: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, from)
		cancel()
	}()
	var a answer
	err := in.Install(ctx, req.Release)
	if err != nil {
		a.Error = err.Error()
	}
	return errors.Join(err, json.NewEncoder(to).Encode(a))
}
