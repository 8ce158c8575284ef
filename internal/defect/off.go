//go:build !defect

// Package defect breaks one of the laws of DESIGN.md on purpose, to test that jepsen/chaos finds it. Only builds with the
// tag "defect" can do that.
package defect

// Each constant breaks a law where it is used.
const (
	Requests = false // forget request IDs
	Reads    = false // read without the confirmation of a majority
	Silence  = false // free the devices of silent hosts
	Holdoff  = false // judge silent hosts in the holdoff
	Epoch    = false // apply entries that were proposed in an earlier epoch
	Output   = false // drop the output after its first part
	Twice    = false // start a job twice
	Queue    = false // let jobs wait while the first device is busy
	Exit     = false // lose the exit code of some jobs
	Rejected = false // reject a job that got its device
	Earlier  = false // request no output of earlier attempts from other controllers
	Attempt  = false // ignore later attempts after a restore
	Digest   = false // store Noise in the lease table
	Member   = false // retry a member of an array that has succeeded
	After    = false // start a job before its parents have ended
	From     = false // start a job without the results of its sources
	Own      = false // start an attempt on another host without the results of the earlier ones
	Secret   = false // mask no secret
	Restart  = false // queue the next job of a service instead of keeping its devices
	Group    = false // let each user use the hosts of a group
	Max      = false // allow one device more than a hard limit
	Idle     = false // preempt a job although a device is free
	Retry    = false // give a preemptible job no retry
)

// Noise differs between the processes of a build with defects.
const Noise = 0
