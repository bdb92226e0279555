package dnssec

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// CompactNSEC returns the NSEC record for compact denial (RFC 9824): it lists the types of a name,
// and its next name is the immediate successor. Use NXNameTypes for names that do not exist.
func CompactNSEC(name string, types []uint16, ttl uint32) (*dns.NSEC, error) {
	next, err := nextName(name)
	if err != nil {
		return nil, err
	}
	bitmap := append(slices.Clone(types), dns.TypeRRSIG, dns.TypeNSEC)
	slices.Sort(bitmap)
	return &dns.NSEC{
		Hdr:        dns.RR_Header{Name: name, Rrtype: dns.TypeNSEC, Class: dns.ClassINET, Ttl: ttl},
		NextDomain: next,
		TypeBitMap: slices.Compact(bitmap),
	}, nil
}

// NXNameTypes returns the types of a name that does not exist, RFC 9824 section 3.2.
func NXNameTypes() []uint16 { return []uint16{dns.TypeNXNAME} }

// CoveringNSEC returns the NSEC record that denies a name and all names below it (RFC 4470). Its
// owner and next name are so close to the name that no other host name lies between them. It fails
// for names that are not host names, for example with a control character.
func CoveringNSEC(name string, ttl uint32) (*dns.NSEC, error) {
	var buf [maxName]byte
	n, err := dns.PackDomainName(dns.CanonicalName(name), buf[:], 0, nil, false)
	if err != nil {
		return nil, fmt.Errorf("cannot deny %s: %w", name, err)
	}

	// Split the name into its first label and the rest. The owner and the next name of the record are
	// up to two octets longer than the name.
	size := int(buf[0])
	label := buf[1 : 1+size]
	parent := buf[1+size : n]
	noNextLabel := size == maxLabel && label[size-1] == 0xff
	if size == 0 || label[size-1] <= ' ' || noNextLabel || n+2 > maxName {
		return nil, fmt.Errorf("cannot deny %s with minimally covering records", name)
	}
	if last := label[size-1]; 'A' <= last && last <= 'Z' {
		label[size-1] += 'a' - 'A' // CanonicalName leaves escaped letters, such as \065
	}

	owner, next := namesAround(label, parent)
	ownerText, _, err := dns.UnpackDomainName(owner, 0)
	if err != nil {
		return nil, fmt.Errorf("cannot deny %s: %w", name, err)
	}
	nextText, _, err := dns.UnpackDomainName(next, 0)
	if err != nil {
		return nil, fmt.Errorf("cannot deny %s: %w", name, err)
	}
	return &dns.NSEC{
		Hdr:        dns.RR_Header{Name: ownerText, Rrtype: dns.TypeNSEC, Class: dns.ClassINET, Ttl: ttl},
		NextDomain: nextText,
		TypeBitMap: []uint16{dns.TypeRRSIG, dns.TypeNSEC},
	}, nil
}

// namesAround returns two names that sort just before and just after the name label.parent. label is
// in lower case, and has no length octet. parent and the results are in wire format.
func namesAround(label, parent []byte) (before, after []byte) {
	size := len(label)
	decremented := slices.Clone(label)
	decremented[size-1]--
	if decremented[size-1] == 'Z' { // it would sort as 'z', so skip the capitals
		decremented[size-1] = '@'
	}

	// Normally both labels grow by one octet: "web" lies between "wea\255" and "web\000".
	if size < maxLabel {
		before = slices.Concat([]byte{byte(size + 1)}, decremented, []byte{0xff}, parent)
		after = slices.Concat([]byte{byte(size + 1)}, label, []byte{0}, parent)
		return before, after
	}

	// A label of the maximum length cannot grow: "...web" lies between the name \255 below "...wea",
	// which sorts after all host names there, and "...wec".
	incremented := slices.Clone(label)
	incremented[size-1] = nextOctet(label[size-1])
	before = slices.Concat([]byte{1, 0xff, maxLabel}, decremented, parent)
	after = slices.Concat([]byte{maxLabel}, incremented, parent)
	return before, after
}

// Lengths in wire format, in octets.
const (
	maxName  = 255
	maxLabel = 63
)

// nextOctet returns the next octet in canonical order. The octet must be below 0xff.
func nextOctet(octet byte) byte {
	if octet == 'A'-1 { // upper case sorts as lower case
		return 'Z' + 1
	}
	return octet + 1
}

// nextName returns the next name in canonical order, in lower case: the one with the additional
// label \000, or a sibling if that would be too long (RFC 4471 section 3.1.2).
func nextName(name string) (string, error) {
	name = dns.CanonicalName(name)
	var buf [maxName]byte
	n, err := dns.PackDomainName(name, buf[:], 0, nil, false)
	if err != nil {
		return "", fmt.Errorf("the name after %s: %w", name, err)
	}
	if n+2 <= maxName {
		return `\000.` + strings.TrimPrefix(name, "."), nil
	}

	// There is no room for another label. Increment the last octet of the first label instead.
	wire := slices.Clone(buf[:n])
	for size := int(wire[0]); size > 0; size = int(wire[0]) {
		if wire[size] == 0xff { // the greatest octet: remove it and increment the one before
			wire = slices.Delete(wire, size, size+1)
			wire[0]--
			continue
		}
		wire[size] = nextOctet(wire[size])
		next, _, err := dns.UnpackDomainName(wire, 0)
		return next, err
	}
	return "", fmt.Errorf("no name follows %s", name)
}
