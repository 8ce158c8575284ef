// Package growth benchmarks controllers in clusters of several sizes while every device
// continuously runs jobs. It also measures log replication delay with many running jobs.
//
// The controllers and rc are real binaries. Hosts are simulated in this process: they speak the
// agent protocol but never start job processes.
//
// Start with Run.
package growth
