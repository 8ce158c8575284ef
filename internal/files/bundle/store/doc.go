// Package store stores bundles on disk within size limits. Controllers use it for job files, and
// hosts use it as a cache.
//
//	DIR/OWNER/ID.bundle   a manifest; the time of the file is that of the last use
//	DIR/OWNER/SUM         an object, which the bundles of one owner share
//
// An upload begins with the manifest, which reserves disk space for all objects. An object is never
// evicted while a bundle references it. A corrupt object is deleted when it is detected, and then
// counts as missing.
//
// Start with Store.Begin in room.go, which also handles eviction. object.go reads and writes
// objects. plan.go determines which protected bundles would have to be evicted to fit a new one.
package store
