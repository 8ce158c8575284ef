// Package retention limits the number and total size of finished jobs' records on a host.
//
// A record is the directory that stores the logs and state of one job under one lease. The package
// must never delete a record before the leader has acknowledged the job's outcome. Working
// directories are managed separately, by package workdir.
//
// Start with Janitor in janitor.go.
package retention
