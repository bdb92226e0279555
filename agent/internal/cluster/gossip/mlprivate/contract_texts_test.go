package mlprivate

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/x/errno"
)

func TestAssumptionLogTexts(t *testing.T) {
	t.Parallel()
	packets := func(list ...[]byte) func(testbed, *member) {
		return func(b testbed, m *member) { b.send(m, list...) }
	}
	x := aliveAt("x", 2, 1) // never answers
	moved := aliveAt("x", 3, 2)

	for name, tt := range map[string]struct {
		cause func(testbed, *member)
		want  LogEvent // with the start of its detail
	}{
		"failed probe":    {packets(x), LogEvent{LogProbeFailed, "x", ""}},
		"suspect":         {packets(x), LogEvent{LogSuspect, "x", ""}},
		"declared failed": {packets(x), LogEvent{LogDeclaredFailed, "x", "0"}},
		"refuted suspect": {packets(SuspectMessage("m1", 1, "x")), LogEvent{LogRefutedSuspect, "x", ""}},
		"refuted dead":    {packets(DeadMessage("m1", 1, "x")), LogEvent{LogRefutedDead, "x", ""}},
		"refuted alive":   {packets(aliveAt("m1", 1, 9)), LogEvent{LogRefutedAlive, "m1", ""}},
		"new address":     {packets(x, DeadMessage("x", 1, "x"), moved), LogEvent{LogNewAddress, "x", "10.0.0.2:7946 to 10.0.0.3"}},
		"conflict":        {packets(x, moved), LogEvent{LogConflict, "x", "10.0.0.2:7946"}},
		"ignored":         {packets(aliveAt("ignored", 2, 1)), LogEvent{LogIgnored, "", ""}},
		"only TCP": {func(b testbed, m *member) {
			b.must(m.join(b.start(2, func(c *memberlist.Config) { c.Transport = withoutUDP{c.Transport} }).addr))
		}, LogEvent{LogTCPOnly, "m2", ""}},
	} {
		t.Run(name, func(t *testing.T) {
			inTestbed(t, func(b testbed) {
				m := b.start(1, withProbes)
				tt.cause(b, m)
				pass(10 * time.Second)

				lines := m.lines.take()
				at := indexOfEvent(lines, tt.want)
				if at < 0 {
					b.Fatalf("no line means %+v: %q", tt.want, lines)
				}
				if tt.want.Kind == LogDeclaredFailed {
					b.equal("the line precedes NotifyLeave", at < slices.Index(lines, leaveLine), true)
				}
			})
		})
	}

	t.Run("wrong key", func(t *testing.T) {
		for keys, want := range map[[2]string]bool{{"k", "l"}: true, {"", "l"}: true, {"k", ""}: false} {
			inTestbed(t, func(b testbed) {
				m := b.start(1, withKey(keys[0]))
				_ = b.start(2, withKey(keys[1])).join(m.addr)
				lines := m.lines.take()
				found := indexOfEvent(lines, LogEvent{LogWrongKey, "", "10.0.0.2:"}) >= 0
				b.equal(fmt.Sprintf("with the keys %q, a refusal in %q", keys, lines), found, want)
			})
		}
	})
}

func indexOfEvent(lines []string, want LogEvent) int {
	return slices.IndexFunc(lines, func(line string) bool {
		got := ParseLog(line)
		return got.Kind == want.Kind && got.Name == want.Name && strings.HasPrefix(got.Detail, want.Detail)
	})
}

type withoutUDP struct{ memberlist.Transport }

func (withoutUDP) WriteTo([]byte, string) (time.Time, error) { return time.Now(), nil }

// failingConn is a connection whose reads fail.
type failingConn struct {
	net.Conn
	err error
}

func (c failingConn) Read([]byte) (int, error) { return 0, c.err }

func TestAssumptionErrorTexts(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		ownKey, peerKey string
		to              string // "" is the peer
		connErr         error
		want            Cause
	}{
		"other key":        {ownKey: "k", peerKey: "l", want: CauseOtherKey},
		"peer needs a key": {peerKey: "l", want: CausePeerNeedsKey},
		"peer has no key":  {ownKey: "k", want: CausePeerHasNoKey},
		"invalid port":     {to: "10.0.0.2:70000", want: CauseBadAddress},
		"empty host":       {to: ":7946", want: CauseBadAddress},
		"hung up":          {connErr: io.EOF, want: CauseHungUp},
		"reset":            {connErr: errno.ConnReset, want: CauseHungUp},
		"refused":          {connErr: errno.ConnRefused, want: CauseConnRefused},
		"timeout":          {connErr: os.ErrDeadlineExceeded, want: CauseTimeout},
		"closed":           {connErr: net.ErrClosed, want: CauseClosedHere},
		"any other":        {connErr: ErrMalformed, want: CauseUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			inTestbed(t, func(b testbed) {
				m := b.start(1, withKey(tt.ownKey))
				peer := b.start(2, withKey(tt.peerKey))
				if tt.connErr != nil {
					m.wrap = func(conn net.Conn) net.Conn { return failingConn{conn, tt.connErr} }
				}
				err := m.join(cmp.Or(tt.to, peer.addr))
				if err == nil {
					b.Fatal("the join has succeeded")
				}

				b.equal(fmt.Sprintf("cause of %q", err), CauseOf(err), tt.want)
				b.equal("line breaks in one failure", strings.Count(JoinFailures(err)[0].Error(), "\n"), 0)
				if tt.connErr != nil {
					b.equal("innermost text", InnermostText(err), tt.connErr.Error())
				}
			})
		})
	}

	t.Run("primary key", func(t *testing.T) {
		key := make([]byte, 16)
		ring, err := memberlist.NewKeyring(nil, key)
		if err != nil {
			t.Fatal(err)
		}
		if err := ring.RemoveKey(key); err == nil || !strings.Contains(err.Error(), "primary key is not allowed") {
			t.Errorf("the Terraform provider does not recognise: %v", err)
		}
	})
}

func TestAssumptionJoinAddress(t *testing.T) {
	t.Parallel()
	inTestbed(t, func(b testbed) {
		peer := b.start(1)
		needsName := b.start(2, func(c *memberlist.Config) { c.RequireNodeNames = true })
		b.must(needsName.join(JoinAddr("m1", peer.addr)))
		b.must(b.start(3).join(JoinAddr("with/slash", peer.addr)))
	})
}
