// Package e2e tests the real binaries with faults: kill -9, SIGSTOP, cut ports and links. It
// checks the results that users see.
//
// With root, each host of a Cluster has a mount namespace with its own data directory, home and
// temporary directories. Their paths are the same on all hosts. The client and the controllers use
// the file systems of the test, whose temporary files no host has. A test reaches the files of a host
// with Proc.Path, and gives files to its jobs with Cluster.SharedDir. Without root, all processes have
// the same files, and these functions work, too.
//
// The tests must end only processes that they started, by PID, listen only on loopback, and leave
// no files outside of temporary directories.
//
// With -e2e.long, shortened tests run at full length.
//
// Start with Cluster, then survive_test.go.
package e2e
