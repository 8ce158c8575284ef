package sorted

import (
	"sort"

	"github.com/tidwall/btree"
)

// Set is an ordered set. Methods with a visit function stop when it returns false, and that function
// must not modify the set.
type Set[T any] interface {
	Len() int
	Min() (item T, found bool)
	// GetAt returns the item at a position, counted from 0.
	GetAt(position int) (item T, found bool)
	// Rank returns the number of items that are less than item, which need not be in the set.
	Rank(item T) int
	// Items returns a new slice, in ascending order.
	Items() []T

	// Scan and Reverse visit all items in ascending and descending order. They can be used in a range clause.
	Scan(visit func(T) bool)
	Reverse(visit func(T) bool)
	// Ascend visits the items that are at least from, in ascending order.
	Ascend(from T, visit func(T) bool)
	// Descend visits the items that are at most from, in descending order.
	Descend(from T, visit func(T) bool)
	// CursorAt returns a cursor at an item of the set. It is valid until the set is modified.
	CursorAt(item T) Cursor[T]

	// Add and Delete report whether they changed the number of items. hint can be nil.
	Add(item T, hint *Hint) bool
	Delete(item T, hint *Hint) bool
	// Load is like Add, but faster for items that arrive in ascending order.
	Load(item T) bool

	// Clone returns an independent copy. The two sets share the nodes that neither has modified.
	Clone() Set[T]
}

// Cursor is a position in a Set.
type Cursor[T any] interface {
	Item() T
	// Next advances the cursor, and reports whether there was another item.
	Next() bool
}

// Hint remembers where a set was last modified, which speeds up changes to neighboring items. The zero
// value is ready to use.
type Hint = btree.PathHint

// NewSet returns an empty set whose nodes hold up to 2*degree items.
func NewSet[T any](degree int, less func(a, b T) bool) Set[T] {
	return treeSet[T]{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true, Degree: degree})}
}

type treeSet[T any] struct{ tree *btree.BTreeG[T] }

func (s treeSet[T]) Len() int                           { return s.tree.Len() }
func (s treeSet[T]) Min() (T, bool)                     { return s.tree.Min() }
func (s treeSet[T]) GetAt(position int) (T, bool)       { return s.tree.GetAt(position) }
func (s treeSet[T]) Items() []T                         { return s.tree.Items() }
func (s treeSet[T]) Scan(visit func(T) bool)            { s.tree.Scan(visit) }
func (s treeSet[T]) Reverse(visit func(T) bool)         { s.tree.Reverse(visit) }
func (s treeSet[T]) Ascend(from T, visit func(T) bool)  { s.tree.Ascend(from, visit) }
func (s treeSet[T]) Descend(from T, visit func(T) bool) { s.tree.Descend(from, visit) }
func (s treeSet[T]) Clone() Set[T]                      { return treeSet[T]{s.tree.IsoCopy()} }

func (s treeSet[T]) Rank(item T) int {
	return sort.Search(s.tree.Len(), func(position int) bool {
		other, _ := s.tree.GetAt(position)
		return !s.tree.Less(other, item)
	})
}

func (s treeSet[T]) CursorAt(item T) Cursor[T] {
	cursor := s.tree.Iter()
	cursor.Seek(item)
	return &cursor
}

func (s treeSet[T]) Add(item T, hint *Hint) bool {
	_, replaced := s.tree.SetHint(item, hint)
	return !replaced
}

func (s treeSet[T]) Delete(item T, hint *Hint) bool {
	_, deleted := s.tree.DeleteHint(item, hint)
	return deleted
}

func (s treeSet[T]) Load(item T) bool {
	_, replaced := s.tree.Load(item)
	return !replaced
}
