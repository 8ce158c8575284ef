// Package sorted provides ordered maps and sets with constant-time, copy-on-write clones. They are
// B-trees, and are not safe for concurrent use while they are being modified or cloned.
//
// Map and Set are interfaces to keep builds fast. The Go compiler instantiates every method of every
// generic type that it can reach from an imported type, including through unexported fields. With
// concrete trees in fsm.View, each package that mentions a View would compile thousands of B-tree
// methods again. An interface has no method bodies, so only the callers of NewMap and NewSet compile
// them. For the same reason, do not call these constructors from a method of a generic type.
package sorted
