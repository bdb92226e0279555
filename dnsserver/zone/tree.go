package zone

import (
	"iter"
	"slices"
	"strings"
)

// tree is an immutable sorted map for small changes. It is a list of leaves; a change copies the
// list and the changed leaves. The other leaves are shared, which also makes diff fast. The zero
// value is empty. The zero value of V means that a key does not exist.
type tree[V comparable] struct {
	leaves [][]item[V] // no empty leaves; all keys of a leaf are before those of the next
	count  int
}

type item[V comparable] struct {
	key   string
	value V
}

// maxLeaf is the maximum size of a leaf. With 100,000 items, changing one copies 1,000 leaf headers
// and 100 items.
const maxLeaf = 128

func (t tree[V]) len() int { return t.count }

// findLeaf returns the index of the leaf for a key; 0 in an empty tree.
func findLeaf[V comparable](leaves [][]item[V], key []byte) int {
	// Search for the first leaf that starts after the key.
	lo := 0
	hi := len(leaves)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if leaves[mid][0].key > string(key) {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	return max(lo-1, 0)
}

// findItem returns the index of the first item that is not before the key.
func findItem[V comparable](leaf []item[V], key []byte) int {
	lo := 0
	hi := len(leaf)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if leaf[mid].key < string(key) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// get returns the value of a key. It does not allocate.
func (t tree[V]) get(key []byte) (value V, ok bool) {
	value, ok, _ = t.find(key)
	return value, ok
}

// find returns the value of a key, and whether the key exists. prefix reports whether any key of the
// tree begins with it, the key itself included.
func (t tree[V]) find(key []byte) (value V, ok, prefix bool) {
	it := t.ceiling(key)
	if it == nil || !hasPrefix(it.key, key) {
		return value, false, false
	}
	if len(it.key) == len(key) {
		return it.value, true, true
	}
	return value, false, true
}

// ceiling returns the first item that is not before the key, or nil.
func (t tree[V]) ceiling(key []byte) *item[V] {
	if len(t.leaves) == 0 {
		return nil
	}

	i := findLeaf(t.leaves, key)
	if at := findItem(t.leaves[i], key); at < len(t.leaves[i]) {
		return &t.leaves[i][at]
	}
	if i+1 < len(t.leaves) {
		return &t.leaves[i+1][0]
	}
	return nil
}

// hasPrefix is strings.HasPrefix without a copy of the prefix.
func hasPrefix(key string, prefix []byte) bool {
	return len(key) >= len(prefix) && key[:len(prefix)] == string(prefix)
}

func (t tree[V]) all() iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for _, leaf := range t.leaves {
			for _, it := range leaf {
				if !yield(it.key, it.value) {
					return
				}
			}
		}
	}
}

// with returns the tree after changes, which must be sorted by key without duplicates. A zero value
// deletes a key. If nothing changes, it returns the same tree. It overwrites the slice changes.
func (t tree[V]) with(changes []item[V]) (next tree[V], changed bool) {
	// Drop the changes that have no effect, and count the items of the new tree.
	var zero V
	next.count = t.count
	effective := changes[:0]
	for _, c := range changes {
		old, had := t.get([]byte(c.key))
		switch {
		case old == c.value:
			continue
		case !had:
			next.count++
		case c.value == zero:
			next.count--
		}
		effective = append(effective, c)
	}
	clear(changes[len(effective):])
	changes = effective
	if len(changes) == 0 {
		return t, false
	}

	leaves := make([][]item[V], 0, len(t.leaves)+len(changes)/maxLeaf+1)
	rest := t.leaves
	for len(changes) > 0 {
		// Share the leaves before the next change.
		i := findLeaf(rest, []byte(changes[0].key))
		leaves = append(leaves, rest[:i]...)
		rest = rest[i:]

		// Merge the next leaf with all changes that sort before the leaf after it.
		var leaf []item[V] // stays empty in an empty tree
		if len(rest) > 0 {
			leaf = rest[0]
			rest = rest[1:]
		}
		n := len(changes)
		if len(rest) > 0 {
			n = findItem(changes, []byte(rest[0][0].key))
		}
		leaves = appendLeaf(leaves, mergeLeaf(leaf, changes[:n]))
		changes = changes[n:]
	}
	next.leaves = append(leaves, rest...)
	return next, true
}

// appendLeaf appends a leaf to leaves. It splits a leaf that is too large into parts of equal size,
// and drops an empty one.
func appendLeaf[V comparable](leaves [][]item[V], leaf []item[V]) [][]item[V] {
	split := len(leaf) > maxLeaf
	for parts := (len(leaf) + maxLeaf - 1) / maxLeaf; parts > 0; parts-- {
		size := (len(leaf) + parts - 1) / parts
		part := leaf[:size:size]
		// Give each part its own array. With a shared one, a part that stays in use would keep the
		// outdated items of the other parts in memory.
		if split {
			part = slices.Clone(part)
		}
		leaves = append(leaves, part)
		leaf = leaf[size:]
	}
	return leaves
}

// mergeLeaf returns a leaf with the changes, of any size.
func mergeLeaf[V comparable](leaf, changes []item[V]) []item[V] {
	var zero V
	out := make([]item[V], 0, len(leaf)+len(changes))
	for _, c := range changes {
		i := findItem(leaf, []byte(c.key))
		out = append(out, leaf[:i]...)
		leaf = leaf[i:]
		if len(leaf) > 0 && leaf[0].key == c.key {
			leaf = leaf[1:]
		}
		if c.value != zero {
			out = append(out, c)
		}
	}
	return append(out, leaf...)
}

// diff yields the keys whose values differ, in order, with the old and the new value. A zero value
// means that the key does not exist. Shared leaves cost one comparison each.
func diff[V comparable](old, now tree[V]) iter.Seq2[string, [2]V] {
	return func(yield func(string, [2]V) bool) {
		a := cursor[V]{leaves: old.leaves}
		b := cursor[V]{leaves: now.leaves}
		for {
			if a.atLeafStart() && b.atLeafStart() && &a.leaves[0][0] == &b.leaves[0][0] {
				// Both trees share this leaf.
				a.leaves = a.leaves[1:]
				b.leaves = b.leaves[1:]
				continue
			}

			oldItem, hasOld := a.peek()
			newItem, hasNew := b.peek()
			var key string
			var pair [2]V
			switch {
			case !hasOld && !hasNew:
				return
			case !hasNew || (hasOld && oldItem.key < newItem.key): // removed
				key = oldItem.key
				pair[0] = oldItem.value
				a.next()
			case !hasOld || newItem.key < oldItem.key: // added
				key = newItem.key
				pair[1] = newItem.value
				b.next()
			default: // in both trees
				key = oldItem.key
				pair = [2]V{oldItem.value, newItem.value}
				a.next()
				b.next()
			}
			if pair[0] != pair[1] && !yield(key, pair) {
				return
			}
		}
	}
}

// cursor is a position in a tree.
type cursor[V comparable] struct {
	leaves [][]item[V]
	at     int // in the first leaf
}

func (c *cursor[V]) atLeafStart() bool { return c.at == 0 && len(c.leaves) > 0 }
func (c *cursor[V]) peek() (item[V], bool) {
	if len(c.leaves) == 0 {
		return item[V]{}, false
	}
	return c.leaves[0][c.at], true
}

func (c *cursor[V]) next() {
	c.at++
	if c.at == len(c.leaves[0]) {
		c.leaves = c.leaves[1:]
		c.at = 0
	}
}

// seek moves forward to the key, or to the first one after it. It returns the value if the key
// exists.
func (c *cursor[V]) seek(key string) (value V, ok bool) {
	if i := findLeaf(c.leaves, []byte(key)); i > 0 {
		c.leaves = c.leaves[i:]
		c.at = 0
	}
	if len(c.leaves) == 0 {
		return value, false
	}
	c.at += findItem(c.leaves[0][c.at:], []byte(key))
	if c.at == len(c.leaves[0]) {
		c.leaves = c.leaves[1:]
		c.at = 0
		return value, false
	}
	it := c.leaves[0][c.at]
	return it.value, it.key == key
}

// treeEdit collects changes for a new tree. It is used by one goroutine.
type treeEdit[V comparable] struct {
	base    tree[V]
	changed map[string]V
}

func (t tree[V]) edit() *treeEdit[V] { return &treeEdit[V]{base: t, changed: map[string]V{}} }

func (e *treeEdit[V]) get(key string) (V, bool) {
	if v, ok := e.changed[key]; ok {
		var zero V
		return v, v != zero
	}
	return e.base.get([]byte(key))
}

func (e *treeEdit[V]) set(key string, v V) { e.changed[key] = v }

func (e *treeEdit[V]) delete(key string) {
	var zero V
	e.changed[key] = zero
}

// done returns the new tree and whether it differs.
func (e *treeEdit[V]) done() (tree[V], bool) { return e.base.with(sortedItems(e.changed)) }

func sortedItems[V comparable](m map[string]V) []item[V] {
	items := make([]item[V], 0, len(m))
	for k, v := range m {
		items = append(items, item[V]{k, v})
	}
	slices.SortFunc(items, func(a, b item[V]) int { return strings.Compare(a.key, b.key) })
	return items
}
