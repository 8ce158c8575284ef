// Package transfer moves the files of jobs between a host and the controllers.
//
// A Manager fetches the bundle and the layers with which a job starts (fetch.go), and uploads the
// results that the leader lists (upload.go). Package workdir reads and writes the directories. A
// Manager must never report an outage as a failed upload, or put the name of a result into a text that
// all users can read. See agent/DESIGN.md.
package transfer
