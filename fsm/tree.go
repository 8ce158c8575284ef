package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"rcd/internal/codec"
	"rcd/internal/sorted"
	"rcd/scheduler"
)

// treeDegree is half of the maximum number of keys in a node. An entry copies the path to every key
// that it writes, so the nodes are small. With the default of 32 an entry wrote 48 KB instead of 28
// KB, in the same time, and more slowly during garbage collection. Below 8 the nodes need more
// memory than their keys.
const treeDegree = 8

// rows contains the methods of tables that do not depend on the row type.
type rows interface {
	fork()
	clean()
	seal(h *hasher)
	share() Digest
	write(out *recordWriter)
	load(body []byte) error
	check(c *checker) Digest
}

// table stores immutable rows by key. The digest covers its rows.
type table[K cmp.Ordered, V any] struct {
	id    tableID
	key   func(*V) K
	tree  sorted.Map[K, any] // of *cell[V]; a tree type for each row type would be slow to compile
	sum   Digest             // of the sealed rows
	dirty []K                // keys that the current or last entry changed, with duplicates
	// stored returns a row as digests and snapshots contain it, possibly in scratch; nil: the whole row.
	stored func(row, scratch *V) *V
}

// cell is a row and its share of the digest, which is computed once at the end of the entry that
// wrote the row.
type cell[V any] struct {
	row    V
	sum    Digest
	sealed bool
}

func newTable[K cmp.Ordered, V any](id tableID, key func(*V) K) table[K, V] {
	return table[K, V]{id: id, key: key, tree: sorted.NewMap[K, any](treeDegree)}
}

// fork replaces the tree of a copied table, so that the original and the copy can change
// independently. They share the nodes that neither has changed.
func (t *table[K, V]) fork() { t.tree, t.dirty = t.tree.Clone(), nil }

// get returns a row or nil. The caller must not modify it.
func (t *table[K, V]) get(key K) *V {
	c, ok := t.tree.Get(key)
	if !ok {
		return nil
	}
	return &c.(*cell[V]).row
}

func (t *table[K, V]) len() int { return t.tree.Len() }

// scan calls visit for the rows in the order of their keys, until visit returns false. It can be
// used in a range clause. The loop must not change the table.
func (t *table[K, V]) scan(visit func(K, *V) bool) {
	t.tree.Scan(func(k K, c any) bool { return visit(k, &c.(*cell[V]).row) })
}

// from is scan from the first key that is at least first.
func (t *table[K, V]) from(first K) iter.Seq2[K, *V] {
	return func(yield func(K, *V) bool) {
		t.tree.Ascend(first, func(k K, c any) bool { return yield(k, &c.(*cell[V]).row) })
	}
}

// all returns the rows in the order of their keys. The caller owns the slice.
func (t *table[K, V]) all() []*V {
	rows := make([]*V, 0, t.len())
	for _, row := range t.scan {
		rows = append(rows, row)
	}
	return rows
}

// put stores a copy of row. It returns the copy and the row that it replaced, or nil.
func (t *table[K, V]) put(row V) (now, old *V) {
	c := &cell[V]{row: row}
	return t.set(t.key(&c.row), c)
}

// putAt is put for a caller that has the key of the row. The table then shares the memory of that key.
func (t *table[K, V]) putAt(key K, row V) { t.set(key, &cell[V]{row: row}) }

func (t *table[K, V]) set(key K, c *cell[V]) (now, old *V) {
	value, _ := t.tree.Set(key, c)
	was, replaced := value.(*cell[V])
	t.touch(key, was)
	if replaced {
		old = &was.row
	}
	return &c.row, old
}

// remove deletes a row and returns it, or nil.
func (t *table[K, V]) remove(key K) *V {
	value, _ := t.tree.Delete(key)
	was, ok := value.(*cell[V])
	if !ok {
		return nil
	}
	t.touch(key, was)
	return &was.row
}

// touch removes the share of the old row from the digest, once per entry.
func (t *table[K, V]) touch(key K, was *cell[V]) {
	t.dirty = append(t.dirty, key)
	if was != nil && was.sealed {
		t.sum.sub(was.sum)
	}
}

// storedForm returns a function like table.stored. Its result is valid until the next call.
func (t *table[K, V]) storedForm() func(*V) *V {
	if t.stored == nil {
		return func(row *V) *V { return row }
	}
	scratch := new(V)
	return func(row *V) *V { return t.stored(row, scratch) }
}

// seal adds the shares of the rows that this entry wrote.
func (t *table[K, V]) seal(h *hasher) {
	if len(t.dirty) == 0 {
		return
	}
	stored := t.storedForm()
	for _, key := range t.dirty {
		value, _ := t.tree.Get(key)
		c, ok := value.(*cell[V])
		if !ok || c.sealed {
			continue
		}
		c.sum, c.sealed = hashRow(h, t.id, key, stored(&c.row)), true
		t.sum.add(c.sum)
	}
}

// share returns the sum over the sealed rows.
func (t *table[K, V]) share() Digest { return t.sum }

// clean resets the list of changed keys before the next entry.
func (t *table[K, V]) clean() { t.dirty = t.dirty[:0] }

// written yields the rows that the current or last entry wrote and did not delete.
func (t *table[K, V]) written(yield func(*V) bool) {
	for _, key := range t.dirty {
		if row := t.get(key); row != nil && !yield(row) {
			return
		}
	}
}

// write writes every row to a snapshot.
func (t *table[K, V]) write(out *recordWriter) {
	stored := t.storedForm()
	for _, row := range t.scan {
		out.write(rowKind+uint16(t.id), stored(row))
	}
}

// load adds a row of a snapshot.
func (t *table[K, V]) load(body []byte) error {
	c := new(cell[V])
	if err := codec.Unmarshal(body, &c.row); err != nil {
		return err
	}
	key := t.key(&c.row)
	if _, replaced := t.tree.Load(key, c); replaced {
		return fmt.Errorf("duplicate row %v", key)
	}
	c.sum, c.sealed = rowSum(t.id, keyBytes(key), body), true
	t.sum.add(c.sum)
	return nil
}

// check returns the sum over all rows, computed from their encoding.
func (t *table[K, V]) check(c *checker) (sum Digest) {
	stored := t.storedForm()
	t.tree.Scan(func(key K, value any) bool {
		row := value.(*cell[V])
		s := rowSum(t.id, keyBytes(key), codec.MustMarshal(stored(&row.row)))
		if s != row.sum || key != t.key(&row.row) {
			c.found("table %d, key %v: the row was modified in place, or is stored under another key", t.id, key)
		}
		sum.add(s)
		return true
	})
	return sum
}

// keys contains the methods of indexes that do not depend on the key type.
type keys interface {
	clear()
	fork()
	equal(other keys) bool
}

// index is a sorted set of keys that are derived from rows. Digests and snapshots do not contain
// it.
type index[K key[K]] struct {
	tree sorted.Set[K]
	hint sorted.Hint // of the last change; the members of an array are neighbours
	// exclusive points to true while no other view uses tree. It is a pointer so that fork, which runs
	// on the copy of an index, can also reset it for the original.
	exclusive *bool
}

type key[K any] interface {
	comparable
	Less(K) bool
}

func (x *index[K]) clear() {
	clearIndex(x)
	x.exclusive = nil
}

// clearIndex gives an index an empty tree. It is not generic, so that importers of this package do
// not compile the trees; see package sorted.
func clearIndex(x keys) {
	switch x := x.(type) {
	case *index[scheduler.Order]:
		x.tree = sorted.NewSet(treeDegree, scheduler.Order.Less)
	case *index[namedKey]:
		x.tree = sorted.NewSet(treeDegree, namedKey.Less)
	case *index[lineKey]:
		x.tree = sorted.NewSet(treeDegree, lineKey.Less)
	case *index[requestKey]:
		x.tree = sorted.NewSet(treeDegree, requestKey.Less)
	default:
		broken("clearIndex lacks a key type")
	}
}

// fork is table.fork for an index. An entry changes few indexes, so the tree is only cloned by the
// next write.
func (x *index[K]) fork() {
	if x.exclusive != nil {
		*x.exclusive = false
		x.exclusive = nil
	}
}

// unshare must precede each change of the tree.
func (x *index[K]) unshare() {
	if x.exclusive == nil || !*x.exclusive {
		x.tree = x.tree.Clone()
		x.exclusive = new(true)
	}
}

func (x *index[K]) equal(other keys) bool {
	return slices.Equal(x.tree.Items(), other.(*index[K]).tree.Items())
}

func (x *index[K]) len() int { return x.tree.Len() }

// add panics with an invariant if the key exists.
func (x *index[K]) add(key K) {
	x.unshare()
	if added := x.tree.Add(key, &x.hint); !added {
		broken("index key added twice")
	}
}

// drop panics with an invariant if the key does not exist.
func (x *index[K]) drop(key K) {
	x.unshare()
	if deleted := x.tree.Delete(key, &x.hint); !deleted {
		broken("index key missing")
	}
}

// move replaces the key of a row. The zero key stands for no key.
func (x *index[K]) move(was, is K) {
	var none K
	if was == is {
		return
	}
	if was != none {
		x.drop(was)
	}
	if is != none {
		x.add(is)
	}
}

// rank returns the number of keys below key in logarithmic time.
func (x *index[K]) rank(key K) int { return x.tree.Rank(key) }
