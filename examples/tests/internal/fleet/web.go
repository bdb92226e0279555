package fleet

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
)

// The name of a release decides how it behaves. All other releases work.
const (
	Answers500   = "broken"  // answers each request with status 500
	DoesNotStart = "crashes" // exits instead of listening
	InstallFails = "corrupt" // the script exits with 1, and the old release keeps running
	BreaksLater  = "decays"  // answers with status 500 from BreakTime after its start, or from Host.Break
)

// BreakTime is how long the release BreaksLater works.
const BreakTime = 10 * time.Second

const (
	startTime   = time.Second
	requestTime = 20 * time.Millisecond // so that a restart always meets requests in flight
	lifeTime    = 10 * time.Minute
	webArgument = "fleet-web-server"
)

// install is the deploy script of a host: install RELEASE. It has no drain and no sleep.
const install = `#!/bin/sh
set -e
cd "$(dirname "$0")"
if [ "$1" = ` + InstallFails + ` ]; then echo "cannot unpack release $1" >&2; exit 1; fi
if [ -f pid ]; then kill -9 "$(cat pid)" 2>/dev/null || true; fi
echo "$1" >> releases
./server ` + webArgument + ` "$(cat address)" "$1" </dev/null >/dev/null 2>&1 &
echo $! > pid
`

// RunWebServer turns the process into the web server of a host if the script of the host has
// started it. Otherwise it returns. Call it first in main or TestMain.
func RunWebServer() {
	if len(os.Args) != 4 || os.Args[1] != webArgument {
		return
	}
	addr := os.Args[2]
	release := os.Args[3]
	start := time.Now()

	// The server is in no process group of the stage, so it must end by itself: when Fleet.Close
	// has removed the file address, or after lifeTime.
	go func() {
		for exists("address") && time.Since(start) < lifeTime {
			time.Sleep(time.Second)
		}
		os.Exit(0)
	}()

	time.Sleep(startTime)
	if release == DoesNotStart {
		os.Exit(1)
	}

	var l net.Listener
	// The server of the previous release was killed, but may still hold the port. Rebind retries.
	err := loopback.Rebind(func() (err error) {
		l, err = net.Listen("tcp", addr)
		return err
	})
	if err != nil {
		os.Exit(1)
	}

	server := http.Server{
		ReadHeaderTimeout: requestTimeout,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if !strings.HasSuffix(r.URL.Path, "/health") {
				time.Sleep(requestTime)
			}
			broken := release == Answers500
			if release == BreaksLater {
				broken = time.Since(start) > BreakTime || exists("break")
			}
			if broken {
				w.WriteHeader(http.StatusInternalServerError)
			}
			fmt.Fprintln(w, release)
		}),
	}
	_ = server.Serve(l)
	os.Exit(1)
}

// Break makes the release BreaksLater fail before its time.
func (h *Host) Break() error { return os.WriteFile(h.path("break"), nil, 0o600) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
