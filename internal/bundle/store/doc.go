// Package store keeps bundles on a disk, within limits. Controllers use it for the files of jobs, and hosts
// as their cache.
//
//	DIR/OWNER/ID.bundle   a manifest; the time of the file is that of the last use
//	DIR/OWNER/SUM         an object, which the bundles of one owner share
//
// A bundle is begun with its manifest, which reserves room for all objects. An object stays while a bundle
// lists it. A damaged object is deleted when it is found, and is missing from then on.
//
// Start with Store.Begin in room.go, which also evicts. object.go reads and writes objects. plan.go finds
// what an eviction of protected bundles would have to take.
package store
