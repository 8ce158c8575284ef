// Package doctor implements rcd agent doctor, which checks whether a host can run jobs.
//
// It reuses the agent's own checks, so that the two agree. It must never change the host, require a
// controller, or disturb a running agent.
//
// Start with doctor.go. gpus.go checks the driver, cuda.go checks CUDA, jobs.go checks job accounts
// and limits, and host.go checks the rest of the host.
package doctor
