// Package diagnosis explains why a job has failed, and suggests the next step.
//
// A Finder reads the end of the job's logs once and collects Facts about the job and the local
// project. Diagnose, a pure function, turns the facts into a Diagnosis. The Finder then formats the
// hint, and asks the cluster for details such as the available GPUs.
//
// It must never print, or change a job or the project. A hint is optional, so a failed request
// results in fewer facts instead of an error.
//
// Start with diagnose.go and finder.go. errors.go decides which error in the logs ended the job.
package diagnosis
