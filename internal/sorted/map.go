package sorted

import (
	"cmp"

	"github.com/tidwall/btree"
)

// DefaultDegree suits a tree that is never cloned. A node holds up to twice this number of keys.
const DefaultDegree = 32

// Map is a map that is ordered by key. Methods with a visit function stop when it returns false, and
// that function must not modify the map.
type Map[K cmp.Ordered, V any] interface {
	Len() int
	Get(key K) (value V, found bool)
	Min() (key K, value V, found bool)
	Max() (key K, value V, found bool)
	// Keys and Values return new slices, in key order.
	Keys() []K
	Values() []V

	// Scan visits all entries in ascending order. It can be used in a range clause.
	Scan(visit func(K, V) bool)
	// Ascend visits the entries whose key is at least from, in ascending order.
	Ascend(from K, visit func(K, V) bool)
	// Descend visits the entries whose key is at most from, in descending order.
	Descend(from K, visit func(K, V) bool)

	Set(key K, value V) (old V, replaced bool)
	// Load is like Set, but faster for keys that arrive in ascending order.
	Load(key K, value V) (old V, replaced bool)
	Delete(key K) (old V, deleted bool)

	// Clone returns an independent copy. The two maps share the nodes that neither has modified.
	Clone() Map[K, V]
}

// NewMap returns an empty map whose nodes hold up to 2*degree keys.
func NewMap[K cmp.Ordered, V any](degree int) Map[K, V] {
	return treeMap[K, V]{btree.NewMap[K, V](degree)}
}

// treeMap does not embed its tree, because the compiler would generate a wrapper for each of its methods.
type treeMap[K cmp.Ordered, V any] struct{ tree *btree.Map[K, V] }

func (m treeMap[K, V]) Len() int                              { return m.tree.Len() }
func (m treeMap[K, V]) Get(key K) (V, bool)                   { return m.tree.Get(key) }
func (m treeMap[K, V]) Min() (K, V, bool)                     { return m.tree.Min() }
func (m treeMap[K, V]) Max() (K, V, bool)                     { return m.tree.Max() }
func (m treeMap[K, V]) Keys() []K                             { return m.tree.Keys() }
func (m treeMap[K, V]) Values() []V                           { return m.tree.Values() }
func (m treeMap[K, V]) Scan(visit func(K, V) bool)            { m.tree.Scan(visit) }
func (m treeMap[K, V]) Ascend(from K, visit func(K, V) bool)  { m.tree.Ascend(from, visit) }
func (m treeMap[K, V]) Descend(from K, visit func(K, V) bool) { m.tree.Descend(from, visit) }
func (m treeMap[K, V]) Set(key K, value V) (V, bool)          { return m.tree.Set(key, value) }
func (m treeMap[K, V]) Load(key K, value V) (V, bool)         { return m.tree.Load(key, value) }
func (m treeMap[K, V]) Delete(key K) (V, bool)                { return m.tree.Delete(key) }
func (m treeMap[K, V]) Clone() Map[K, V]                      { return treeMap[K, V]{m.tree.IsoCopy()} }
