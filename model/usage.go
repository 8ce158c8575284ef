package model

import (
	"slices"
	"strings"
	"time"
)

// GPUUse is for how long the utilisation of a job's GPUs was measured, and for how much of that time
// it was zero. Both are summed over the GPUs.
type GPUUse struct {
	MeasuredMS int64 `cbor:"1,keyasint"`
	IdleMS     int64 `cbor:"2,keyasint"` // at most MeasuredMS
}

// UsageBy is what the rows of a usage report stand for.
type UsageBy uint8

// The values are persisted: append only.
const (
	UsageByUser UsageBy = 0
	UsageByHost UsageBy = 1
	// UsageCapacity marks the changes of a host's devices on one day. Devices is by how many their
	// number has grown, and DeviceMS the device time that this has added to the day. Both can be negative.
	UsageCapacity UsageBy = 2
	// UsageCapacityBegins marks the last day whose capacity is not known.
	UsageCapacityBegins UsageBy = 3
)

var usageBys = [...]string{"user", "host"}

// String returns the name in the API.
func (b UsageBy) String() string { return word(usageBys[:], uint8(b)) }

// ParseUsageBy parses the name in the API.
func ParseUsageBy(s string) (UsageBy, bool) {
	i := slices.Index(usageBys[:], strings.ToLower(s))
	return UsageBy(max(i, 0)), i >= 0
}

// Usage is a row of the table of usage: the device time on one day of one user's jobs, or of the
// jobs on one host. Jobs inside a hold count as part of the hold.
type Usage struct {
	Day      int64   `cbor:"1,keyasint"` // since 1970-01-01 UTC, in cluster time
	By       UsageBy `cbor:"2,keyasint"`
	Name     string  `cbor:"3,keyasint"` // of the user or the host
	DeviceMS int64   `cbor:"4,keyasint"` // time under a lease, summed over the devices
	GPUUse   `cbor:"5,keyasint"`
	Lost     uint32 `cbor:"6,keyasint"` // jobs that ended as lost on this day
	// Waits counts the jobs that ended on this day by their time in the queue. The index is that of
	// the first step of waitSteps that is not shorter. Zeros at the end are omitted.
	Waits   []uint32 `cbor:"7,keyasint"`
	Devices int64    `cbor:"8,keyasint,omitempty"` // see UsageCapacity
	// BackgroundMS is the part of DeviceMS that preemptible jobs had. BackgroundJobs counts these jobs, which are
	// not in Waits, and Preemptions how often one returned to the queue for another job.
	BackgroundMS   int64  `cbor:"215,keyasint,omitempty"`
	BackgroundJobs uint32 `cbor:"216,keyasint,omitempty"`
	Preemptions    uint32 `cbor:"217,keyasint,omitempty"`
}

// waitSteps are the times in the queue that a usage report distinguishes. Longer ones count as the
// last step. Changing them changes the meaning of stored rows.
var waitSteps = [...]time.Duration{
	0, time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 20 * time.Second, 30 * time.Second,
	time.Minute, 2 * time.Minute, 3 * time.Minute, 5 * time.Minute, 10 * time.Minute, 15 * time.Minute, 20 * time.Minute, 30 * time.Minute, 45 * time.Minute,
	time.Hour, 90 * time.Minute, 2 * time.Hour, 3 * time.Hour, 4 * time.Hour, 6 * time.Hour, 8 * time.Hour, 12 * time.Hour, 16 * time.Hour,
	24 * time.Hour, 36 * time.Hour, 48 * time.Hour, 3 * 24 * time.Hour, 5 * 24 * time.Hour, 7 * 24 * time.Hour, 14 * 24 * time.Hour, 30 * 24 * time.Hour,
}

// CountWait counts a job that waited in the queue for this time.
func (u *Usage) CountWait(wait time.Duration) {
	step, _ := slices.BinarySearch(waitSteps[:], wait)
	one := make([]uint32, min(step, len(waitSteps)-1)+1)
	one[len(one)-1] = 1
	u.addWaits(one)
}

// Add adds the counts of other to those of u. It does not modify a slice of either.
func (u *Usage) Add(other Usage) {
	u.DeviceMS += other.DeviceMS
	u.MeasuredMS += other.MeasuredMS
	u.IdleMS += other.IdleMS
	u.Lost += other.Lost
	u.Devices += other.Devices
	u.BackgroundMS += other.BackgroundMS
	u.BackgroundJobs += other.BackgroundJobs
	u.Preemptions += other.Preemptions
	u.addWaits(other.Waits)
}

func (u *Usage) addWaits(more []uint32) {
	if len(u.Waits) == 0 {
		u.Waits = more
		return
	}
	sum := make([]uint32, max(len(u.Waits), len(more)))
	copy(sum, u.Waits)
	for i, n := range more {
		sum[i] += n
	}
	u.Waits = sum
}

// Jobs returns the number of jobs that ended.
func (u *Usage) Jobs() (n int64) { return u.waited() + int64(u.BackgroundJobs) }

// waited returns the number of jobs in Waits.
func (u *Usage) waited() (n int64) {
	for _, count := range u.Waits {
		n += int64(count)
	}
	return n
}

// Wait returns the time within which this percentage of the ordinary jobs left the queue, rounded up to the
// next step; 0 without jobs.
func (u *Usage) Wait(percent int64) time.Duration {
	var passed int64
	jobs := u.waited()
	for i, count := range u.Waits {
		if passed += int64(count); passed*100 >= jobs*percent {
			return waitSteps[i]
		}
	}
	return 0
}
