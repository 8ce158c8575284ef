// Package fileserver checks the file systems that a job needs before the job starts, and watches the
// faulty ones until they are repaired.
//
// An access to a share whose server is down can block its thread forever. This package therefore has
// at most one access to each share in progress, and never makes a caller wait beyond a timeout. Start
// reading at Monitor.Check.
package fileserver
