// Package files lists and reads the result files of a job or job array. It uses the controllers if
// they store everything that the job wrote, and the job's hosts otherwise. Callers must pass a
// client whose submitter is the job's owner.
//
// File names are chosen by the job, so they must never be printed unescaped; see print.go.
//
// Start with list.go. pages.go and download.go save its requests for each job.
package files
