package mlprivate

import (
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// List is a running memberlist with access to its private fields. Safe for concurrent use.
type List struct {
	*memberlist.Memberlist
	config *memberlist.Config

	awareness  healthScore
	broadcasts *memberlist.TransmitLimitedQueue
	nodeLock   *sync.RWMutex
	nodes      reflect.Value // the field with the slice
	nodeMap    reflect.Value // the same nodes by name
	nodeTimers reflect.Value // the suspicions by name
	tickerLock *sync.Mutex
	tickers    *[]*time.Ticker
}

// The places of memberlist's tickers, and their number.
const (
	probeTicker = iota
	gossipTicker
	numTickers
)

// CreateList starts a memberlist that probes and gossips. It returns ErrUnsupported if the library
// breaks an assumption that can be checked without a peer.
func CreateList(config *memberlist.Config) (*List, error) {
	l, err := createList(config)
	if err != nil {
		return nil, err
	}

	l.tickerLock.Lock()
	n := len(*l.tickers)
	l.tickerLock.Unlock()
	if n != numTickers {
		_ = l.Shutdown()
		return nil, unsupported("TickerOrder", fmt.Sprintf("%d tickers instead of %d", n, numTickers))
	}
	return l, nil
}

// createList is CreateList for a memberlist that need not have tickers.
func createList(config *memberlist.Config) (*List, error) {
	if err := checkLibrary(); err != nil {
		return nil, err
	}
	m, err := memberlist.Create(config)
	if err != nil {
		return nil, err
	}

	awareness := privateValue(m, "awareness")
	return &List{
		Memberlist: m,
		config:     config,
		awareness:  reflect.NewAt(awareness.Type().Elem(), awareness.UnsafePointer()).Interface().(healthScore),
		broadcasts: *private[*memberlist.TransmitLimitedQueue](m, "broadcasts"),
		nodeLock:   private[sync.RWMutex](m, "nodeLock"),
		nodes:      privateValue(m, "nodes"),
		nodeMap:    privateValue(m, "nodeMap"),
		nodeTimers: privateValue(m, "nodeTimers"),
		tickerLock: private[sync.Mutex](m, "tickerLock"),
		tickers:    private[[]*time.Ticker](m, "tickers"),
	}, nil
}

// SlowProbes raises the health score, so that probes wait at least factor times as long for their
// answer. Each answered probe lowers the factor by one.
func (l *List) SlowProbes(factor int) {
	l.awareness.ApplyDelta(max(0, factor-1-l.GetHealthScore()))
}

// SetSuspicion changes SuspicionMult and SuspicionMaxTimeoutMult for new suspicions.
func (l *List) SetSuspicion(mult, maxTimeoutMult int) {
	l.nodeLock.Lock() // memberlist reads them with this lock held
	defer l.nodeLock.Unlock()
	l.config.SuspicionMult = mult
	l.config.SuspicionMaxTimeoutMult = maxTimeoutMult
}

// Queue returns the queue of memberlist's own messages about members.
func (l *List) Queue() *memberlist.TransmitLimitedQueue { return l.broadcasts }

// SetIntervals restarts the tickers of probes and of gossip rounds. A probe interval of 0 stops the
// probes.
func (l *List) SetIntervals(probe, gossip time.Duration) {
	l.tickerLock.Lock()
	defer l.tickerLock.Unlock()
	tickers := *l.tickers
	if len(tickers) == 0 { // after Shutdown
		return
	}

	tickers[probeTicker].Stop()
	if probe > 0 {
		tickers[probeTicker].Reset(probe)
	}
	tickers[gossipTicker].Reset(gossip)
}
