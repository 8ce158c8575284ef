// Package lastline lets a job register a file to which the host appends a message if the job runs
// out of memory. All of the job's processes are killed together, so none of them can record the
// cause.
//
// Start with Request, which the job calls, and Append, which its shim calls.
package lastline
