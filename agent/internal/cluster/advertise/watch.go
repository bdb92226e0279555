package advertise

import (
	"net"
	"net/netip"
	"slices"
)

// Addresses maps the addresses of a host to the names of their interfaces.
type Addresses map[netip.Addr]string

// HostAddresses returns the addresses of this host, each with the name of its interface. last is the
// previous result, and is returned again if the addresses are the same. That saves looking up the
// names, which takes a system call for each interface, and a host with containers has hundreds.
func HostAddresses(last Addresses) (Addresses, error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	current := Addresses{}
	current.add("", all) // without the names of the interfaces so far
	isNew := func(a net.Addr) bool { return last[ipOf(a)] == "" }
	if len(current) == len(last) && !slices.ContainsFunc(all, isNew) {
		return last, nil
	}

	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	for _, ifi := range interfaces {
		addrs, _ := ifi.Addrs() // an interface may be gone by now
		current.add(ifi.Name, addrs)
	}
	return current, nil
}

func (a Addresses) add(name string, addrs []net.Addr) {
	for _, addr := range addrs {
		a[ipOf(addr)] = name
	}
}

func ipOf(addr net.Addr) netip.Addr {
	prefix, _ := netip.ParsePrefix(addr.String())
	return prefix.Addr().Unmap()
}

// confirmations is how many observations in a row must show the same replacement. A network manager
// may remove and add the addresses of an interface one by one.
const confirmations = 3

// Watch follows one address of a host. It does no I/O.
type Watch struct {
	addr netip.Addr
	had  Addresses // when the host last had addr; nil if it never had, as behind NAT
	gone bool
	next netip.Addr
	seen int // observations of next in a row
}

// NewWatch returns a Watch for an address.
func NewWatch(addr netip.Addr) *Watch { return &Watch{addr: addr.Unmap().WithZone("")} }

// Addr returns the watched address.
func (w *Watch) Addr() netip.Addr { return w.addr }

// Gone reports whether the host had the address, and lacked it at the last observation.
func (w *Watch) Gone() bool { return w.gone }

// Observe returns the address that a restart would use, once the watched one has been replaced.
// choose returns that address, or the zero value. It is called only if the host has a replacement.
func (w *Watch) Observe(now Addresses, choose func() netip.Addr) (next netip.Addr, replaced bool) {
	_, has := now[w.addr]
	if has {
		w.had = now
	}
	w.gone = !has && w.had != nil
	if w.gone {
		next = w.replacement(now, choose)
	}

	if next != w.next {
		w.next = next
		w.seen = 0
	}
	w.seen++
	return next, next.IsValid() && w.seen >= confirmations
}

// replacement is called when the host has lost the watched address. It returns the address that has
// replaced it, or the zero value if its network only has an outage.
//
// choose returns the address that a restart would use. That is a replacement if it is new on this
// host, or if the interface of the lost address has another address. In an outage, neither is true:
// a restart would fall back to another network that the host had all along.
func (w *Watch) replacement(current Addresses, choose func() netip.Addr) netip.Addr {
	renumbered := false // the interface of the watched address has another one
	fresh := Addresses{}
	for addr, name := range current {
		if !addr.IsGlobalUnicast() || addr.Is4() != w.addr.Is4() {
			continue
		}
		renumbered = renumbered || name == w.had[w.addr]
		if _, old := w.had[addr]; !old && !bridge.MatchString(name) {
			fresh[addr] = name
		}
	}
	if !renumbered && len(fresh) == 0 {
		return netip.Addr{}
	}

	next := choose()
	if _, isNew := fresh[next]; isNew {
		return next
	}
	if _, local := current[next]; renumbered && local && next.IsGlobalUnicast() {
		return next
	}
	return netip.Addr{}
}
