package main

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// delayLine delays all packets that a host sends, and keeps their order. It replaces netem, which
// some kernels lack.
type delayLine struct {
	least atomic.Int64 // the minimum delay, in nanoseconds
	swing atomic.Int64 // a further delay grows from 0 to this value, and then starts again
}

type delayedPacket struct {
	data []byte
	due  time.Time
}

// newDelayLine routes the packets of a host into a tun device, from which a raw socket sends them on.
// addr is the address of the host. late is called for each packet, with the time by which it is
// overdue.
func newDelayLine(ns *namespace, addr string, late func(time.Duration)) (*delayLine, error) {
	var tun, raw int
	err := ns.do(func() error {
		request, err := unix.NewIfreq("slow")
		if err != nil {
			return err
		}
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		if tun, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0); err != nil {
			return err
		}
		if raw, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW); err != nil {
			return err
		}

		return errors.Join(
			unix.IoctlIfreq(tun, unix.TUNSETIFF, request),
			unix.BindToDevice(raw, "eth0"),
			// Replies still arrive on eth0, so the reverse path filter must be loose.
			os.WriteFile("/proc/sys/net/ipv4/conf/eth0/rp_filter", []byte("2"), 0o644),
			ip("link set slow up", "route add 10.0.0.0/25 dev slow src "+addr))
	})
	if err != nil {
		return nil, fmt.Errorf("create a delay line: %w", err)
	}

	l := new(delayLine)
	queue := make(chan delayedPacket, 10000)
	go l.receive(os.NewFile(uintptr(tun), "tun"), queue)
	go func() {
		for p := range queue {
			time.Sleep(time.Until(p.due))
			late(time.Since(p.due))
			destination := &unix.SockaddrInet4{Addr: [4]byte(p.data[16:20])} // from the IPv4 header
			_ = unix.Sendto(raw, p.data, unix.MSG_DONTWAIT, destination)     // the link may be down
		}
	}()
	return l, nil
}

func (l *delayLine) add(least, swing time.Duration) {
	l.least.Add(int64(least))
	l.swing.Add(int64(swing))
}

// receive queues each IPv4 packet from the tun device, with the time at which it is to be sent.
func (l *delayLine) receive(tun *os.File, queue chan<- delayedPacket) {
	const period = 4000 // milliseconds in which the queue of a full link grows
	defer close(queue)
	for {
		data := make([]byte, 1500)
		n, err := tun.Read(data)
		if err != nil {
			return
		}
		now := time.Now()
		if ipVersion := data[0] >> 4; ipVersion == 4 {
			delay := time.Duration(l.least.Load() + l.swing.Load()*(now.UnixMilli()%period)/period)
			queue <- delayedPacket{data[:n], now.Add(delay)}
		}
	}
}
