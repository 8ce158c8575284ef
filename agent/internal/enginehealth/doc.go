// Package enginehealth decides whether a host can run containers.
//
// A Monitor reports an engine that no longer responds, or that has failed to start a job and then a
// trial container. It repeats the check that has failed, and withdraws the report when that passes.
// It must never exclude a host because of one broken image, or because a check was cancelled.
package enginehealth
