package wire

import (
	"fmt"
	"strconv"
	"time"

	"rcd/internal/text/textfmt"
)

// Host is a machine that runs jobs, an element of the response to GET /v1/hosts.
type Host struct {
	Name          string    `json:"name"`
	Rack          string    `json:"rack,omitempty"`  // the rack label of its devices
	Group         string    `json:"group,omitempty"` // the group that owns it; omitted for an unowned host
	State         HostState `json:"state"`
	Version       string    `json:"version"` // of its agent; "" if the host has no device
	LastContactAt time.Time `json:"last_contact_at"`
	// LastContactUnknown is set if the host may have been in contact long after LastContactAt. This
	// happens when the controllers that knew the time have restarted.
	LastContactUnknown bool `json:"last_contact_unknown,omitempty"`
	// Through is set if the host cannot connect to the leader directly. It names the controller
	// that forwards the agent's connections.
	Through string `json:"through,omitempty"`
	// ClockMS is the host's clock minus the controllers' clock, in milliseconds. It is omitted if
	// the difference is below 0.1 s or unknown.
	ClockMS int64    `json:"clock_offset_ms,omitempty"`
	Devices []string `json:"devices"`         // IDs of the devices that its agent reports
	Jobs    []string `json:"jobs"`            // IDs of the jobs and holds that occupy its devices
	Drain   *Drain   `json:"drain,omitempty"` // only while it is closed to new jobs for maintenance
	// Parts is the number of Devices that are parts of divided GPUs.
	Parts int `json:"parts,omitempty"`
	// Shares names the resources that the host divides among its jobs, limiting each job to its
	// portion. It is a value such as "cpu+memory+pids", or "none". It is omitted if the host has no
	// devices.
	Shares string `json:"shares,omitempty"`
	// Accounts lists, in sorted order, the ways in which jobs on the host's devices and CPU slots
	// get their Unix account: per-user, submitter or shared. With shared, jobs of different users
	// can read each other's variables and files. It is omitted if the host has no devices.
	Accounts []string `json:"accounts,omitempty"`
	// UsedOutside lists the host's devices that are in use by processes outside rc.
	UsedOutside []OutsideUse `json:"used_outside,omitempty"`
	// Cannot lists what the host currently cannot do, such as run containers.
	Cannot []Inability `json:"cannot,omitempty"`
	// Refusal says why the controllers reject the agent of an unreachable host, and what to do.
	Refusal string `json:"refusal,omitempty"`
}

// DeviceCount returns the number of devices for display, such as "8" or "3 + 4 parts".
func (h Host) DeviceCount() string {
	whole := len(h.Devices) - h.Parts
	switch {
	case h.Parts == 0:
		return strconv.Itoa(whole)
	case whole == 0:
		return textfmt.Count(h.Parts, "part")
	}
	return fmt.Sprintf("%d + %s", whole, textfmt.Count(h.Parts, "part"))
}

// Impaired reports whether the host is ready, but has a low disk or cannot run some jobs.
// diskTrouble is the result of HostStorage.Trouble.
func (h Host) Impaired(diskTrouble string) bool {
	return h.State == HostReady && (diskTrouble != "" || len(h.Cannot) > 0)
}

// OutsideUse is the use of a GPU by a process outside rc.
type OutsideUse struct {
	DeviceID string `json:"device_id"`
	Process  string `json:"process"`        // such as "python (pid 4711)"
	Full     bool   `json:"full,omitempty"` // such processes use most of the GPU's memory
}

// HostState is the state of a machine that runs jobs.
type HostState string

// The states of hosts.
const (
	HostReady       HostState = "ready"
	HostDraining    HostState = "draining"    // accepts no new jobs; some are still running or storing results
	HostDrained     HostState = "drained"     // accepts no new jobs, and none are running
	HostUnreachable HostState = "unreachable" // no contact with any controller
	// HostUnknown means that there is no leader, and that the responding controller has no contact
	// with the host.
	HostUnknown HostState = "unknown"
)
