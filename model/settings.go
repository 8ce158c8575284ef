package model

import "cmp"

// Settings are the replicated settings. Durations are in milliseconds of uptime unless the name
// has another unit. Limits are numbers of rows or bytes.
type Settings struct {
	AgingMS            int64 `cbor:"1,keyasint"`  // value of a priority level; 0: strict priority
	HoldoffMS          int64 `cbor:"2,keyasint"`  // at least MinHoldoffMS
	UnknownAfterMS     int64 `cbor:"3,keyasint"`  // detached for this long: device unknown
	UnknownSilenceMS   int64 `cbor:"4,keyasint"`  // silent for this long with a session: device unknown
	WriteOffAfterMS    int64 `cbor:"5,keyasint"`  // silent for this long: host written off
	LostAfterMS        int64 `cbor:"30,keyasint"` // silent for this long: retained jobs are lost
	LeaseUnstartedMS   int64 `cbor:"6,keyasint"`  // a lease that has not started and is not reported
	LeaseUnnamedMS     int64 `cbor:"7,keyasint"`  // a lease that has started and is no longer reported
	RetainDisconnected bool  `cbor:"8,keyasint"`  // jobs of a silent host keep their leases until LostAfterMS
	FlapLimit          int64 `cbor:"9,keyasint"`  // automatic returns within the window
	FlapWindowMS       int64 `cbor:"10,keyasint"` //

	MaxQueued        int64 `cbor:"12,keyasint"`
	MaxQueuedBytes   int64 `cbor:"13,keyasint"`
	MaxSelectors     int64 `cbor:"14,keyasint"` // different selectors of queued jobs
	MaxEnvBytes      int64 `cbor:"15,keyasint"`
	MaxLabels        int64 `cbor:"16,keyasint"` // per device and source
	MaxFinished      int64 `cbor:"17,keyasint"`
	FinishedAgeMS    int64 `cbor:"18,keyasint"`
	MaxRequests      int64 `cbor:"19,keyasint"`
	RequestMinAgeMS  int64 `cbor:"20,keyasint"` // minimum age before an ID can be deleted
	MaxArray         int64 `cbor:"21,keyasint"`
	MaxDevicesInHost int64 `cbor:"22,keyasint"`
	MaxHosts         int64 `cbor:"23,keyasint"`

	MaxSheetBytes  int64 `cbor:"24,keyasint"` // of one usage sheet
	MaxSheetsBytes int64 `cbor:"25,keyasint"` // of all usage sheets of a host

	// A sweep is withheld if it would write off more than MassFloor agents, and more than
	// MassPercent of those active in the last hour.
	MassFloor   int64 `cbor:"26,keyasint"`
	MassPercent int64 `cbor:"27,keyasint"`
	// MassPermit permits the next such sweep.
	MassPermit bool `cbor:"28,keyasint"`

	// MaxFinishedBytes is the maximum size of the finished jobs.
	MaxFinishedBytes int64 `cbor:"29,keyasint"`

	MaxTokens int64 `cbor:"31,keyasint"` // including join codes

	// IdleAfterMS is how long the GPUs of a job may be idle while another job waits for them; 0: without
	// a limit.
	IdleAfterMS int64 `cbor:"32,keyasint,omitempty"`

	// The limits of one bundle, and of the bundles of one owner; 0: the default. Use BundleLimits.
	MaxBundleBytes      int64 `cbor:"33,keyasint,omitempty"`
	MaxBundleShareBytes int64 `cbor:"34,keyasint,omitempty"`

	// FairTurns: users take turns in the queue. A new cluster switches it on when it raises its feature level.
	FairTurns bool `cbor:"35,keyasint,omitempty"`

	// 0 means the default, and -1 means 0. Use PreemptAfter and MaxKeep.
	PreemptAfterMS int64 `cbor:"37,keyasint,omitempty"`
	MaxKeepMS      int64 `cbor:"38,keyasint,omitempty"`
	// MaxPriority is stored in the same way. Use PriorityLimit.
	MaxPriority int64 `cbor:"312,keyasint,omitempty"`

	// KeepResultsMS is how long the controllers keep results after the end of their job; 0: the default. Use KeepResults.
	KeepResultsMS int64 `cbor:"517,keyasint,omitempty"`

	// SkipFullGPUs: jobs wait instead of getting a device that is Device.Full. SmallestFirst: a job gets the GPU
	// with the least memory. A new cluster switches both on, like FairTurns.
	SkipFullGPUs  bool `cbor:"705,keyasint,omitempty"`
	SmallestFirst bool `cbor:"706,keyasint,omitempty"`
	// PrivateOutput: only its owner and the users who share a group with the owner can read the output of a job.
	PrivateOutput bool `cbor:"707,keyasint,omitempty"`
}

// Defaults of the settings that DefaultSettings cannot contain, as for BundleLimits.
const (
	defaultPreemptAfterMS = 10 * minute
	defaultMaxKeepMS      = 30 * minute
)

// PreemptAfter returns how long a preemptible job runs at least, in milliseconds.
func (s Settings) PreemptAfter() int64 {
	return max(cmp.Or(s.PreemptAfterMS, defaultPreemptAfterMS), 0)
}

// MaxKeep returns the longest time of a hold after a failure, in milliseconds; 0: there are no such holds.
func (s Settings) MaxKeep() int64 { return max(cmp.Or(s.MaxKeepMS, defaultMaxKeepMS), 0) }

// PriorityLimit returns the highest priority that counts against the jobs of other users.
func (s Settings) PriorityLimit() int8 { return int8(max(cmp.Or(s.MaxPriority, MaxPriority), 0)) }

// BundleLimits returns the most bytes of one bundle, and of the bundles of one owner. DefaultSettings cannot
// contain them, because they are a part of the digest of every old log.
func (s Settings) BundleLimits() (bundle, share int64) {
	return cmp.Or(s.MaxBundleBytes, 2<<30), cmp.Or(s.MaxBundleShareBytes, 20<<30)
}

// MinHoldoffMS is the minimum holdoff. Agents need up to ten seconds to connect to a new leader.
const MinHoldoffMS = 10_000

const (
	second = int64(1000)
	minute = 60 * second
	hour   = 60 * minute
)

// DefaultSettings returns the settings of a new cluster.
func DefaultSettings() Settings {
	return Settings{
		AgingMS:          30 * minute,
		HoldoffMS:        30 * second,
		UnknownAfterMS:   3 * second,
		UnknownSilenceMS: 30 * second,
		WriteOffAfterMS:  5 * minute,
		LostAfterMS:      24 * hour,
		LeaseUnstartedMS: 5 * minute,
		LeaseUnnamedMS:   15 * minute,

		RetainDisconnected: true,

		FlapLimit:        3,
		FlapWindowMS:     hour,
		MaxQueued:        100_000,
		MaxQueuedBytes:   512 << 20,
		MaxSelectors:     1_000,
		MaxEnvBytes:      64 << 10,
		MaxLabels:        256,
		MaxFinished:      200_000,
		FinishedAgeMS:    90 * 24 * hour,
		MaxRequests:      200_000,
		RequestMinAgeMS:  15 * minute,
		MaxArray:         1_000,
		MaxDevicesInHost: 256,
		MaxHosts:         10_000,
		MaxSheetBytes:    64 << 10,
		MaxSheetsBytes:   64 << 10,
		MassFloor:        3,
		MassPercent:      30,
		MaxFinishedBytes: 1 << 30,
		MaxTokens:        10_000,
	}
}

// Limits of the session timeout of a hold, in seconds. A client sends three heartbeats per timeout.
// With a shorter timeout, a failover would end holds.
const (
	MinSessionS = 15
	MaxSessionS = 3600
)
