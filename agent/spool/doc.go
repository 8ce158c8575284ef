// Package spool stores the output of one job on the device host.
//
// All output of a job has one sequence of offsets, in the order of its arrival; each record
// contains its stream and the time at which it was written. One Writer, in the shim of the job,
// appends. Any number of Readers, in other processes, follow the output or read it later. The
// Writer must never block the job: output that cannot be stored, or exceeds the limit, is counted,
// included in the digest and reported as a Gap. A Reader must never skip a byte silently: it
// delivers each offset exactly once, as data or inside a Gap.
//
// On disk, a spool is a directory of segment files, each named by the offset of its first byte, and
// a file with the gaps. Each record has a CRC, so that an incomplete record after a crash is
// detected and removed. The formats are described in format.go and frozen by golden files.
//
// The output of a file transfer stays in a Memory until it is read, and only its end reaches the disk.
//
// Start with Writer.Append and Reader.Next.
package spool
