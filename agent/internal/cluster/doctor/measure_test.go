package doctor

import (
	"context"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
)

// narrowPath is a network that drops UDP packets above a size in each direction.
type narrowPath struct {
	Network
	out, in int
	tcpOut  Answer
}

func (narrowPath) PacketOverhead() int { return 0 }

func (p narrowPath) ask(_ context.Context, _ string, _ []byte, o peer.Options) (peer.Reply, error) {
	requestLost := o.Length > p.out
	if o.ByStream {
		requestLost = p.tcpOut == No
	}
	if requestLost || (o.SameLength && o.Length > p.in) {
		return peer.Reply{}, peer.ErrNoAnswer
	}
	return peer.Reply{}, nil
}

func TestSizesOfAsymmetricPaths(t *testing.T) {
	t.Parallel()
	for _, tcpOut := range []Answer{Yes, No} {
		for _, out := range PacketSizes {
			for _, in := range PacketSizes {
				path := narrowPath{out: out, in: in, tcpOut: tcpOut}
				e := memberTest{
					Member: Member{UDPOut: Yes, UDPIn: Yes, TCPOut: tcpOut},
					tester: &Tester{Network: path, Ask: path.ask},
				}
				e.measureSizes(t.Context())

				wantIn := in
				if tcpOut == No {
					wantIn = min(in, out) // an answer is not longer than its request
				}
				finding := e.size()
				fault := finding.Level == api.LevelFault
				if e.SizeOut != out || e.SizeIn != wantIn || fault != (min(in, out) < PacketNeeded) {
					t.Errorf("%+v: %v: %s", path, finding.Level, finding.Text)
				}
			}
		}
	}
}
