package wire

import (
	"cmp"
	"time"
)

// StorageProtocol is the first version of the agent protocol in which hosts report their disk usage
// (Heartbeat.Storage).
const StorageProtocol = 11

// The limits of a StorageReport, which keep the heartbeats of a large cluster small.
const (
	MaxHostDisks = 16 // only the fullest disks are reported
	MaxDiskUsers = 20 // the largest users are named, and the rest share an entry without a name
)

// Storage is the response to GET /v1/storage. All sizes are in bytes of allocated space.
type Storage struct {
	Hosts []HostStorage `json:"hosts"` // sorted by name
	// Users totals the usage on the listed hosts, largest first. A network share counts once.
	Users []StorageUse `json:"users"`
	// Partial is set if some usage is unknown, so that Users contains lower bounds.
	Partial bool `json:"partial,omitempty"`
}

// HostStorage describes the disks of one host.
type HostStorage struct {
	Host string `json:"host"`
	// State is reported, unreachable, old_agent or pending. Disks is known only if the state is
	// reported.
	State string `json:"state"`
	// Disks are the file systems that jobs write to. The one with job directories comes first.
	Disks []Disk `json:"disks,omitempty"`
}

// The values of HostStorage.State.
const (
	StorageReported    = "reported"
	StorageUnreachable = "unreachable"
	StorageOldAgent    = "old_agent"
	StoragePending     = "pending" // the host or the leader has just started, or there is no leader
)

// StorageReport is what a host reports about its disks. It is immutable.
type StorageReport struct {
	Disks []Disk `json:"disks" cbor:"1,keyasint"`
}

// Disk is a file system that jobs write to.
type Disk struct {
	// Mount is the mount point on the host.
	Mount string `json:"mount" cbor:"1,keyasint"`
	// Share is the source of a network file system, such as nas:/home. It is omitted for a local disk.
	Share string `json:"share,omitempty" cbor:"2,keyasint,omitempty"`
	// Holds lists what jobs store on the disk: results, environments, logs, volumes or containers.
	Holds []string `json:"holds" cbor:"3,keyasint"`
	// Space is omitted if the file system does not respond, or reports no size.
	Space *DiskSpace `json:"space,omitempty" cbor:"4,keyasint,omitempty"`
	// Usage lists the space that rc's data takes, by user and largest first. Other files also use the disk.
	Usage []StorageUse `json:"usage,omitempty" cbor:"5,keyasint,omitempty"`
	// Partial is set if some of rc's data has not been measured, so that Usage contains lower bounds.
	Partial bool `json:"partial,omitempty" cbor:"6,keyasint,omitempty"`
	// ID identifies the disk, so that a controller on the same machine can tell whether it uses the
	// same disk. It is the same kind of value as LowDisk.ID.
	ID string `json:"-" cbor:"7,keyasint,omitempty"`
}

// IsLow reports whether the disk is known to be nearly full.
func (d Disk) IsLow() bool { return d.Space != nil && d.Space.Low }

// The values of Disk.Holds. StorageUse does not count the space that logs and containers take.
const (
	HoldsResults      = "results"
	HoldsEnvironments = "environments"
	HoldsLogs         = "logs" // the agent's data directory, which also has the cache of uploaded files
	HoldsVolumes      = "volumes"
	HoldsContainers   = "containers"
)

// DiskSpace is the size and the free space of a disk.
type DiskSpace struct {
	Bytes     int64 `json:"bytes" cbor:"1,keyasint"`
	FreeBytes int64 `json:"free_bytes" cbor:"2,keyasint"`
	// Low is set if the free bytes or inodes are below the warning threshold.
	Low bool `json:"low,omitempty" cbor:"3,keyasint,omitempty"`
	// LowInodes is set if the disk is low on inodes, and not on bytes.
	LowInodes bool `json:"low_inodes,omitempty" cbor:"4,keyasint,omitempty"`
}

// StorageUse is the space that the data of one user takes.
type StorageUse struct {
	// User is empty in one catch-all entry, which totals the data of users who store little and
	// data whose owner is unknown.
	User string `json:"user" cbor:"1,keyasint,omitempty"`
	// VolumeBytes covers the volumes (persistent directories for jobs) that rc has created.
	VolumeBytes int64 `json:"volume_bytes" cbor:"2,keyasint,omitempty"`
	// ResultBytes covers the directories of running and finished jobs, including their inputs.
	ResultBytes      int64 `json:"result_bytes" cbor:"3,keyasint,omitempty"`
	EnvironmentBytes int64 `json:"environment_bytes" cbor:"4,keyasint,omitempty"`
	// MeasuredAt is the time of the oldest measurement in the totals.
	MeasuredAt time.Time `json:"measured_at" cbor:"5,keyasint"`
}

// Bytes returns the total size of the user's volumes, results and environments.
func (u StorageUse) Bytes() int64 { return u.VolumeBytes + u.ResultBytes + u.EnvironmentBytes }

// Plus returns the sum of two entries, with the user of v.
func (u StorageUse) Plus(v StorageUse) StorageUse {
	v.VolumeBytes += u.VolumeBytes
	v.ResultBytes += u.ResultBytes
	v.EnvironmentBytes += u.EnvironmentBytes
	if !u.MeasuredAt.IsZero() && u.MeasuredAt.Before(v.MeasuredAt) {
		v.MeasuredAt = u.MeasuredAt
	}
	return v
}

// CompareStorageUse orders entries by size, largest first, with the entry without a user last.
func CompareStorageUse(a, b StorageUse) int {
	if (a.User == "") != (b.User == "") {
		return cmp.Compare(b.User, a.User)
	}
	return cmp.Or(cmp.Compare(b.Bytes(), a.Bytes()), cmp.Compare(a.User, b.User))
}
