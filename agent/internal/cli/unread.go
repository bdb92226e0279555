package cli

import (
	"context"
	"io"
	"os"
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
)

// A pipe without bytes may be that of ssh, which stays open and empty. It may also be that of a command
// which is still starting, as in "cat FILE | gossip". Only time tells them apart.
const (
	pipeWait  = 500 * time.Millisecond
	pipePause = 5 * time.Millisecond
)

// HasUnreadInput reports whether standard input is a file or a pipe with unread bytes. It reads none
// of them, because they may be the next lines of a loop in a script.
func (c *Env) HasUnreadInput(ctx context.Context) bool {
	f, ok := c.Stdin.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	if err != nil {
		return false
	}

	switch mode := info.Mode(); {
	case mode.IsRegular():
		offset, err := f.Seek(0, io.SeekCurrent)
		return err == nil && offset < info.Size()
	case mode&(os.ModeNamedPipe|os.ModeSocket) != 0:
		return awaitBytes(ctx, f)
	}
	return false // the bytes of a terminal are the user's next commands
}

// awaitBytes reports whether a pipe gets bytes before it ends, and within pipeWait.
func awaitBytes(ctx context.Context, pipe *os.File) bool {
	ctx, cancel := context.WithTimeout(ctx, pipeWait)
	defer cancel()
	for {
		unread, ended := peekPipe(pipe.Fd())
		if unread || ended || life.Sleep(ctx, pipePause) != nil {
			return unread
		}
	}
}
