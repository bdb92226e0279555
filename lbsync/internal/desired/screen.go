package desired

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// maxNameLen is Serf's limit for node names.
const maxNameLen = 128

// checkName accepts [A-Za-z0-9][A-Za-z0-9_.:-]{0,127}: no character is special in any file or
// socket protocol of a load balancer.
func checkName(name string) error {
	if name == "" {
		return errors.New("it has no name")
	}
	if len(name) > maxNameLen {
		return fmt.Errorf("its name has %d characters; the limit is %d", len(name), maxNameLen)
	}
	for i := range len(name) {
		c := name[i]
		if !nameByte(c) || (i == 0 && !alnum(c)) {
			return fmt.Errorf("its name has %q at position %d; "+
				"names may have letters, digits and _ . : - and begin with a letter or digit", name[i:i+1], i+1)
		}
	}
	return nil
}

func checkAddr(addr netip.Addr, allowLoopback bool) error {
	switch {
	case addr.Zone() != "":
		return fmt.Errorf("its address %s has a zone", addr)
	case addr.IsUnspecified():
		return fmt.Errorf("its address %s is unspecified", addr)
	case addr.IsMulticast(), addr == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return fmt.Errorf("its address %s is a multicast or broadcast address", addr)
	case addr.IsLoopback() && !allowLoopback:
		return fmt.Errorf("its address %s is a loopback address; to accept it, set allow_loopback", addr)
	}
	return nil
}

// safeTags returns the tags that cannot end a word, a line or a quotation in any file.
func safeTags(tags map[string]string) map[string]string {
	safe := map[string]string{}
	for key, value := range tags {
		if safeText(key) && safeText(value) {
			safe[key] = value
		}
	}
	return safe
}

func safeText(text string) bool {
	for i := range len(text) {
		if c := text[i]; !alnum(c) && strings.IndexByte("_.:-/+=,@%", c) < 0 {
			return false
		}
	}
	return true
}

func nameByte(c byte) bool { return alnum(c) || strings.IndexByte("_.:-", c) >= 0 }

func alnum(c byte) bool {
	digit := '0' <= c && c <= '9'
	upper := 'A' <= c && c <= 'Z'
	lower := 'a' <= c && c <= 'z'
	return digit || upper || lower
}
