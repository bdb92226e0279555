package update

import (
	"strconv"
	"strings"

	"github.com/miekg/dns"
)

// markerVersion is the format of markers. Format 1 is the single string "owner=OWNER". Later
// formats add the string "format=N", so that earlier versions of gossip leave their names alone.
const markerVersion = 1

// newerMarkers has the format numbers of markers that later versions of gossip have written, by the
// name of the marker.
type newerMarkers map[string]int

// addIfNewer adds a marker if it has a newer format.
func (n *newerMarkers) addIfNewer(rr dns.RR) {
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
