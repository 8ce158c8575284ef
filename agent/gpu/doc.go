// Package gpu binds devices to the GPUs of a host and monitors them.
//
// Devices (devices.go) stores the GPU of each device, because the numbers of the driver may change
// with each boot. bind.go finds these GPUs, and follow.go adapts the list of devices: auto to the
// hardware, both without side effects. problem.go turns the result into faults and passed checks.
// Devices also closes the device files of other GPUs to a job (nodes.go). division.go translates
// between a divided GPU, which has the binding, and its parts, which have the leases.
//
// Health (health.go) receives the errors of GPUs (errors.go) and measures how long GPUs are idle;
// simulated.go does that for devices without hardware. lease.go decides whose the processes and the
// memory on a GPU are. From that follow the leftovers of a job (verify.go), its figures (meter.go) and
// the use without a lease (outside.go). saved.go keeps all this for the next agent. history.go records
// the use over time (series.go) in the directory of each job. parts.go enforces the memory limits of
// the parts of a GPU, and stray.go finds jobs that use a GPU other than their own.
//
// The package makes no decisions about jobs and leases. It reports devices that cannot be used, and the
// checks that pass again. A device that the configuration names gets a new card only from an operator,
// with rcd agent devices --forget.
package gpu
