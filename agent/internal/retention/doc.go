// Package retention limits the records of ended jobs that a host keeps for their output.
//
// A record is the directory of one job under one lease. A Janitor counts a record only when the
// leader has acked its outcome, and must never delete another one. The directories in which jobs run
// belong to package workdir.
package retention
