package state

import (
	"regexp"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/wire"
)

// maxExpr is the maximum length of a regular expression in a filter, in bytes. Queries of stock
// agents are at most 1 KiB long.
const maxExpr = 1024

// matches reports whether the local member passes all filters of the query (reference 1.6). Nothing
// passes an invalid filter.
func (s *State) matches(m *wire.Query) bool {
	for _, filter := range m.Filters {
		if !s.passes(filter) {
			return false
		}
	}
	return true
}

// passes reports whether the local member passes one encoded filter, which is either a list of node
// names or a regular expression for a tag. It logs an invalid filter.
func (s *State) passes(filter []byte) bool {
	f, err := wire.DecodeFilter(filter)
	if err != nil {
		s.logf(hclog.Warn, "%v", err)
		return false
	}
	if f, ok := f.(*wire.NodeFilter); ok {
		return slices.Contains(f.Names, s.name)
	}

	tag := f.(*wire.TagFilter)
	if len(tag.Expr) > maxExpr {
		s.logf(hclog.Warn, "query has a filter expression of more than %d bytes", maxExpr)
		return false
	}
	re, err := regexp.Compile(tag.Expr)
	if err != nil {
		s.logf(hclog.Warn, "query has a filter that does not compile: %v", err)
		return false
	}
	return re.MatchString(s.tags[tag.Tag])
}
