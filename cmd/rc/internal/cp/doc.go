// Package cp implements rc cp, which copies files between this machine, hosts and job directories.
// It reads a job's results from its host or from the controllers, whichever has them.
//
// Like package job, it never prints. Package fetch, not this package, downloads results into the
// project for rc fetch and rc run.
//
// Start with copy.go, which plans the copies, and synced.go, which selects where they come from.
package cp
