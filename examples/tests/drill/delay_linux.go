package main

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// delayLine delays all packets that a host sends, and keeps their order. Not each kernel has netem.
type delayLine struct{ least, swing atomic.Int64 }

type delayedPacket struct {
	data []byte
	due  time.Time
}

// newDelayLine routes the packets of a host into a tun device, from which a raw socket sends them on.
// late gets the time by which each packet has missed its turn.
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
			unix.IoctlIfreq(tun, unix.TUNSETIFF, request), unix.BindToDevice(raw, "eth0"),
			os.WriteFile("/proc/sys/net/ipv4/conf/eth0/rp_filter", []byte("2"), 0o644), // replies still arrive there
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
			_ = unix.Sendto(raw, p.data, unix.MSG_DONTWAIT, &unix.SockaddrInet4{Addr: [4]byte(p.data[16:20])}) // the link may be down
		}
	}()
	return l, nil
}

func (l *delayLine) add(least, swing time.Duration) {
	l.least.Add(int64(least))
	l.swing.Add(int64(swing))
}

func (l *delayLine) receive(tun *os.File, queue chan<- delayedPacket) {
	const period = 4000 // milliseconds in which the queue of a full link grows
	defer close(queue)
	for {
		data := make([]byte, 1500)
		n, err := tun.Read(data)
		if err != nil {
			return
		}
		if now := time.Now(); data[0]>>4 == 4 {
			queue <- delayedPacket{data[:n], now.Add(time.Duration(l.least.Load() + l.swing.Load()*(now.UnixMilli()%period)/period))}
		}
	}
}
