package bench

import (
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/gossip/gossip/dnsserver"
	"github.com/gossip/gossip/dnsserver/zone"
)

// serve runs this module's server as a separate process.
func serve(args []string) error {
	flags := flag.NewFlagSet("serve", flag.ContinueOnError)
	addr := flags.String("addr", "", "where to listen")
	mixName := flags.String("mix", "", "the kind of queries that will come")
	if err := flags.Parse(args); err != nil {
		return err
	}
	z, err := zone.New(zone.Config{
		Origin: "gossip.", Self: nodeName(1), NodeTTL: ttl * time.Second, ServiceTTL: ttl * time.Second, NegativeTTL: ttl * time.Second, Serial: 1,
	})
	if err != nil {
		return err
	}
	changes := members()
	if *mixName == ownZoneMix {
		changes = inThreeZones(changes)
	}
	z = z.Update(changes)
	s, err := dnsserver.New(dnsserver.Config{Addr: *addr, Source: func() *zone.Zone { return z }})
	if err != nil {
		return err
	}
	if err := s.Start(); err != nil {
		return err
	}
	end := make(chan os.Signal, 1)
	signal.Notify(end, os.Interrupt, syscall.SIGTERM)
	<-end
	stats := s.Stats()
	fmt.Fprintf(os.Stderr, "%d queries, errors %d, latency p50 %v p99 %v\n", stats.Counts["queries_udp"], stats.Counts["errors"], stats.Latency.Quantile(.5), stats.Latency.Quantile(.99))
	return s.Close()
}
