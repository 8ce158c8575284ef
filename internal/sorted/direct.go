package sorted

import (
	"cmp"

	"github.com/tidwall/btree"
)

// MapTree returns the tree behind a map, for iteration on a hot path. A function that is passed to an
// interface method escapes to the heap with every variable that it captures; one that is passed to the
// tree does not. Like the constructors, MapTree must not be called from a method of a generic type.
func MapTree[K cmp.Ordered, V any](m Map[K, V]) *btree.Map[K, V] { return m.(treeMap[K, V]).tree }

// SetTree is like MapTree, for a set.
func SetTree[T any](s Set[T]) *btree.BTreeG[T] { return s.(treeSet[T]).tree }
