package kv

import "hash/crc32"

// A Stamp identifies the content of an entry. The version alone does not: two agents that write
// without contact can choose the same one. The zero Stamp belongs to no entry.
type Stamp struct {
	Version Version
	// Sum is a checksum of the writer and the value. It is 0 if unknown: the first versions
	// have saved marks without it.
	Sum uint32
}

// Stamp returns the stamp of an entry, which may be nil. Stamps are saved and sent to other agents,
// so the checksum must not change between versions of gossip.
func (e *Entry) Stamp() Stamp {
	if e == nil {
		return Stamp{}
	}
	table := crc32.MakeTable(crc32.Castagnoli)
	sum := crc32.Update(crc32.Checksum([]byte(e.Writer+"\x00"), table), table, e.Value)
	if e.Deleted {
		sum = ^sum
	}
	return Stamp{Version: e.Version, Sum: max(sum, 1)}
}

// Matches reports whether two stamps belong to the same entry, as far as they show it.
func (s Stamp) Matches(other Stamp) bool {
	return s.Version == other.Version && (s.Sum == other.Sum || s.Sum == 0 || other.Sum == 0)
}
