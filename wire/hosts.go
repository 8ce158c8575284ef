package wire

import "time"

// Host is a device host, an element of the response to GET /v1/hosts.
type Host struct {
	Name          string    `json:"name"`
	Rack          string    `json:"rack,omitempty"`  // the label rack of its devices
	Group         string    `json:"group,omitempty"` // that owns it; omitted for a common host
	State         HostState `json:"state"`
	Version       string    `json:"version"` // of its agent; "" if the host has no device or an older agent
	LastContactAt time.Time `json:"last_contact_at"`
	// Through is the controller that forwards the connections of its agent, because the host cannot
	// connect to the leader.
	Through string `json:"through,omitempty"`
	// ClockMS is its clock minus that of the controllers, in milliseconds; omitted if the difference is below
	// 0.1 s or not known.
	ClockMS int64    `json:"clock_offset_ms,omitempty"`
	Devices []string `json:"devices"`         // IDs of the devices that it declares
	Jobs    []string `json:"jobs"`            // IDs of the jobs and holds that have a lease on it
	Drain   *Drain   `json:"drain,omitempty"` // only while it is drained
	// Shares are the resources whose shares the host enforces, such as "cpu+memory+pids", or "none". It is
	// omitted if the host has no device or an older agent.
	Shares string `json:"shares,omitempty"`
	// Accounts is how the jobs of its devices and slots get their Unix account: per-user, submitter or shared,
	// sorted. With shared, jobs of different users can read each other's variables and files. It is omitted if
	// the host has no device or an older agent.
	Accounts []string `json:"accounts,omitempty"`
	// UsedOutside are its devices that processes without a lease use.
	UsedOutside []OutsideUse `json:"used_outside,omitempty"`
	// Cannot is what the host cannot do at present.
	Cannot []Inability `json:"cannot,omitempty"`
}

// OutsideUse is the use of a GPU by a process without a lease.
type OutsideUse struct {
	DeviceID string `json:"device_id"`
	Process  string `json:"process"`        // such as "python (pid 4711)"
	Full     bool   `json:"full,omitempty"` // as in DeviceView
}

// HostState is the state of a device host.
type HostState string

// The states of hosts.
const (
	HostReady       HostState = "ready"
	HostDraining    HostState = "draining"    // it gets no new jobs, and some still run or store their results
	HostDrained     HostState = "drained"     // it gets no new jobs, and none runs
	HostUnreachable HostState = "unreachable" // no contact with any controller
	// HostUnknown: there is no leader, and the controller that responds has no contact with the host.
	HostUnknown HostState = "unknown"
)
