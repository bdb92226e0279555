package update

import (
	"strconv"
	"strings"

	"github.com/miekg/dns"
)

// markerVersion is the format of markers. Version 1 is the single string "owner=OWNER". Later
// versions add the string "format=N", so that earlier releases leave their names alone.
const markerVersion = 1

// newerMarkers has the versions of the markers of later releases, by the name of the marker.
type newerMarkers map[string]int

// note adds a marker if it has a newer format.
func (n *newerMarkers) note(rr dns.RR) {
	txt, ok := rr.(*dns.TXT)
	if !ok {
		return
	}
	for _, text := range txt.Txt {
		digits, ok := strings.CutPrefix(text, "format=")
		if version, _ := strconv.Atoi(digits); ok && version > markerVersion {
			if *n == nil {
				*n = newerMarkers{}
			}
			(*n)[dns.CanonicalName(txt.Hdr.Name)] = version
		}
	}
}
