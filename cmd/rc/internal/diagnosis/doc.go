// Package diagnosis explains why a job has failed, and suggests the next step.
//
// It must never print, or change a job or the project. A hint is optional, so a request that fails
// results in no hint instead of an error.
//
// Start with gpu_advice.go.
package diagnosis
