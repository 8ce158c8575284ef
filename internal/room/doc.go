// Package room keeps a reserve on the disks of a device host, without which no job could start or end.
// Output and copied files stop before it. A copy runs as the user of a job, so it requests the removal
// of old files from the agent.
//
// Start with Stat in room.go. request.go has the requests.
package room
