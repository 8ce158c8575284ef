// Package disks reports the disks that jobs write to: their free space, and the usage by user and kind.
//
// Reporter.Report is on the path of the heartbeat, so it only combines results that Reporter.Run has
// cached. A share that hangs or a slow walk must not delay the other disks, and what has not been
// measured must never look like zero. A report contains mount points, but no user's paths.
package disks
