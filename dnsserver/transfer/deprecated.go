package transfer

import (
	"strings"
)

// DefaultMaxTransfers is the default of Config.MaxTransfers.
//
// Deprecated: Leave Config.MaxTransfers at 0.
const DefaultMaxTransfers = maxTransfers

// String returns the rule as ParseRule reads it.
//
// Deprecated: Keep the text that was passed to ParseRule.
func (r Rule) String() string {
	var words []string
	if r.Network.IsValid() {
		words = append(words, r.Network.String())
	}
	if r.Key != "" {
		words = append(words, "key="+r.Key)
	}
	return strings.Join(words, " ")
}

// noteIncrement records the size of the latest increment from a version, for Stats.Bytes.
func (h *history) noteIncrement(serial uint32, octets int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := h.find(serial); i >= 0 {
		h.versions[i].octets = octets
	}
}

// addDeprecated adds the history to the deprecated fields.
func (h *history) addDeprecated(s *Stats) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s.Changes += max(len(h.versions)-1, 0)
	for _, v := range h.versions {
		s.Bytes += v.octets
	}
}
