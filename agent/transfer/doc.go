// Package transfer moves job files between a host and the controllers.
//
// A Manager downloads a job's bundle (the submitted project files) and layers (results of earlier
// jobs or attempts), and uploads the results that the leader requests. Package workdir does the
// disk I/O. A Manager must never report an outage as a failed upload, or reveal a result's file
// name in text that all users can read.
//
// Start with Manager.Prepare in fetch.go and Manager.Run in upload.go. See also agent/DESIGN.md.
package transfer
