// Package agent runs on each host that has devices. It registers the devices with the controllers,
// starts jobs on them and reports the outcomes to the leader.
//
// The agent must never start a lease twice or out of order (the fence is on disk before the start),
// discard an outcome that the leader has not acked, kill jobs when it stops, or pass its own
// environment to a job. It makes no decisions about leases: it executes orders whose fence is
// valid, and reports what it observes.
//
// Jobs run under package agent/shim and outlive this process. Other state that must survive is on
// disk: the fence, the list of controllers and device faults (package agent/state), and one
// directory for each job.
//
// Several jobs can share one lease: a hold and the jobs that run inside it. See inside.go.
// A job without a GPU has a slot in place of devices. See host_slots.go.
// The job of a service gets a port and requests. See service.go.
//
// Hooks, verify scripts and probes run in package agent/script; scripts.go connects them with jobs.
// Package agent/facts collects the labels that the host publishes about its devices. Package
// agent/gpu finds the GPU of each device and monitors its health; gpus.go connects it with jobs.
// None of these packages imports this one.
//
// The packages enginehealth, retention, streams and transfer below agent/internal work in the
// background, each with its own state and lock; agent_parts.go connects them with jobs.
// files_bundle.go makes the directory of a job. See DESIGN.md.
//
// drain_host.go implements `rcd agent drain`. Commands reach a running agent through control.go.
// The configuration is in package agent/config; reload.go applies a changed one.
//
// Start with agent.go, then handler.go (orders of the leader) and run.go (the life of a job).
// DESIGN.md lists the topics of the files.
package agent
