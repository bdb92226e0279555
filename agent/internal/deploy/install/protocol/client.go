package protocol

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Request asks the installer at socket to install a release, and waits for the result. If ctx or
// this process ends, the install is stopped.
//
// value is the release as the store has it: a plain tag, or a bundle with files. order.Release is
// ignored. value is empty in the rollback of a service's first release, which is then withdrawn.
func Request(ctx context.Context, socket string, order Order, value []byte) error {
	req, err := newRequest(order, value)
	if err != nil {
		return err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return fmt.Errorf("%w; run '%s' again", err, suggest.Command("gossip service init"))
	}

	a, err := ask(ctx, conn, req)
	switch {
	case ctx.Err() != nil:
		return errors.New("the install was stopped")
	case err != nil:
		return fmt.Errorf("the install has no result: %w; see \"sudo journalctl -u 'gossip-install-*'\"", err)
	case a.Error != "":
		return errors.New(a.Error)
	}
	return nil
}

// newRequest returns the Call for an order. value is a plain tag, a release with files, or empty
// for a withdrawal.
func newRequest(order Order, value []byte) (req Call, err error) {
	req.Order = order
	req.Release = string(value)
	switch {
	case len(value) > bundle.MaxValue:
		err = fmt.Errorf("a release has at most %d KiB", bundle.MaxValue>>10)
	case bundle.Is(value):
		req.Release = ""
		req.Value = value
	case !req.Withdraws():
		err = api.CheckRelease(req.Release)
	}
	return req, err
}

// Download asks the installer to pull the images of an order, and waits for the result. value is as
// for Request. It closes conn.
func Download(ctx context.Context, conn net.Conn, order Order, value []byte) error {
	defer conn.Close()
	req, err := newRequest(order, value)
	if err != nil {
		return err
	}

	a, err := ask(ctx, conn, Call{Download: &req})
	switch {
	case a.Refused:
		return RefusedError(a.Error)
	case a.MissingImage:
		return MissingImageError(a.Error)
	case a.Error != "":
		return errors.New(a.Error)
	}
	return err
}

// Watch calls each with a fresh Report, and again when anything but an Age has changed. It returns nil
// when each returns false. It closes conn.
func Watch(ctx context.Context, conn net.Conn, each func(Report) bool) error {
	type message struct {
		Report
		Error string `json:"error"`
	}
	var installerErr error
	err := exchange(ctx, conn, Call{Watch: true}, func(m message) bool {
		if m.Error != "" {
			installerErr = errors.New(m.Error)
		}
		return installerErr == nil && each(m.Report)
	})
	return errors.Join(err, installerErr)
}

// Log returns the end of the log of what a deploy has installed. It closes conn.
func Log(ctx context.Context, conn net.Conn, rollout string) (api.DeployLog, error) {
	a, err := ask(ctx, conn, Call{Order: Order{Rollout: rollout}, Log: true})
	if a.Error != "" {
		return api.DeployLog{}, errors.New(a.Error)
	}
	return api.DeployLog{Text: a.Log, Encrypted: a.Encrypted, File: a.LogFile}, err
}

// TagMoved reports whether the installed tag is known to name another build by now. It closes conn.
func TagMoved(ctx context.Context, conn net.Conn, tag string) (bool, error) {
	a, err := ask(ctx, conn, Call{CompareTag: tag})
	return a.TagMoved, err
}

// ask sends req, returns the one answer, and closes conn.
func ask(ctx context.Context, conn net.Conn, req Call) (a Answer, err error) {
	err = exchange(ctx, conn, req, func(got Answer) bool {
		a = got
		return false
	})
	return a, err
}

// exchange sends req, reads messages until each returns false, and closes conn.
func exchange[M any](ctx context.Context, conn net.Conn, req Call, each func(M) bool) error {
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	if err := json.NewEncoder(conn).Encode(req); err != nil {
		return cmp.Or(ctx.Err(), err)
	}

	lines := bufio.NewScanner(conn)
	lines.Buffer(nil, MaxMessage)
	for lines.Scan() {
		var m M
		if err := json.Unmarshal(lines.Bytes(), &m); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		if !each(m) {
			return nil
		}
	}
	return cmp.Or(ctx.Err(), lines.Err(), io.EOF)
}
