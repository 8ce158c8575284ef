// Package rig runs a cluster of real controllers in one process, with hosts that simulate jobs.
// Tests use it over loopback, or over in-memory pipes inside a synctest bubble.
//
// A host starts real processes only if it has a Command, which does not work inside a bubble. It
// must end only processes that it started. On loopback, start with Start and StartBox; on another
// network, with Open and StartHost.
package rig
