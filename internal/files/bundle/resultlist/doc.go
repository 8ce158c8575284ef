// Package resultlist defines the format in which an agent lists a job's result files.
//
// Only the agent can tell results from other files in the job directory, but only a file transfer
// job is connected to the user. The agent therefore writes the list to a pipe, and the transfer job
// forwards it without parsing it (see filecopy.ListResults).
//
// Start with Write and Read.
package resultlist
