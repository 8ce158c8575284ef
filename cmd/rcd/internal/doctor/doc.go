// Package doctor checks whether a host can run jobs, for rcd agent doctor.
//
// It uses the tests with which an agent decides the same questions, so that both agree. It must never
// change the host, need a controller, or disturb a running agent.
//
// Start with doctor.go. gpus.go has the checks of the driver, cuda.go that of CUDA, jobs.go those of
// the accounts and limits of jobs, and host.go the others.
package doctor
