package model

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// JobKind is the purpose of a job.
type JobKind uint8

// The kinds are persisted: append only.
const (
	KindJob  JobKind = 0
	KindHold JobKind = 1 // a lease for a person; runs no command
	KindCopy JobKind = 2 // transfers files between its client and a host; has a host and no devices
)

var jobKinds = [...]string{"job", "hold", "copy"}

// String returns the name in the API.
func (k JobKind) String() string { return word(jobKinds[:], uint8(k)) }

// ParseJobKind parses the name in the API; "" is a job.
func ParseJobKind(s string) (JobKind, bool) {
	i := slices.Index(jobKinds[:], strings.ToLower(s))
	return JobKind(max(i, 0)), i >= 0 || s == ""
}

// JobState is the state of a job: queued, assigned, running, then one of four terminal states.
type JobState uint8

// The states are persisted: append only.
const (
	JobQueued    JobState = 0
	JobAssigned  JobState = 1
	JobRunning   JobState = 2
	JobSucceeded JobState = 3
	JobFailed    JobState = 4
	JobKilled    JobState = 5
	JobLost      JobState = 6
)

var jobStates = [...]string{"queued", "assigned", "running", "succeeded", "failed", "killed", "lost"}

// String returns the name in the API.
func (s JobState) String() string { return word(jobStates[:], uint8(s)) }

// Terminal reports whether the job has ended. A terminal state never changes.
func (s JobState) Terminal() bool { return s >= JobSucceeded }

// Active reports whether the job holds devices.
func (s JobState) Active() bool { return s == JobAssigned || s == JobRunning }

// ParseJobState parses the name in the API.
func ParseJobState(s string) (JobState, bool) {
	for i, w := range jobStates {
		if strings.EqualFold(w, s) {
			return JobState(i), true
		}
	}
	return 0, false
}

// Stdio is how the standard streams of a job are connected.
type Stdio uint8

// The modes are persisted: append only.
const (
	StdioLogs  Stdio = 0 // output is stored, stdin is empty
	StdioTTY   Stdio = 1
	StdioPipe  Stdio = 2
	StdioStdin Stdio = 3 // output as for StdioLogs, stdin as for StdioPipe
)

var stdios = [...]string{"", "tty", "pipe", "stdin"}

// String returns the name in the API; that of StdioLogs is empty.
func (s Stdio) String() string { return word(stdios[:], uint8(s)) }

// Attached reports whether the output is sent to attached clients only. Otherwise it is stored, and
// the job never waits for a reader.
func (s Stdio) Attached() bool { return s == StdioTTY || s == StdioPipe }

// ParseStdio parses the name in the API; "" is StdioLogs.
func ParseStdio(s string) (Stdio, bool) {
	for i, w := range stdios {
		if strings.EqualFold(w, s) {
			return Stdio(i), true
		}
	}
	return 0, false
}

// DeviceState is the state of a device. Only a ready device gets jobs.
type DeviceState uint8

// The states are persisted: append only.
const (
	DeviceReady     DeviceState = 0
	DeviceBusy      DeviceState = 1 // has a live lease and an agent in contact
	DeviceUnknown   DeviceState = 2 // its agent is silent; it may have a live lease
	DeviceUnhealthy DeviceState = 3 // in quarantine for a Reason
)

var deviceStates = [...]string{"ready", "busy", "unknown", "unhealthy"}

// String returns the name in the API.
func (s DeviceState) String() string { return word(deviceStates[:], uint8(s)) }

// Reason is why a device is in quarantine. A less severe reason never replaces a more severe one.
type Reason uint8

// The reasons are persisted: append only.
const (
	ReasonNone         Reason = 0
	ReasonWorkerLost   Reason = 1 // no contact with its host
	ReasonLeaseExpired Reason = 2 // an attached agent did not report the lease
	ReasonRegistration Reason = 3 // a new agent process does not supervise the job
	ReasonFault        Reason = 4 // the hardware is faulty
	ReasonUnrecorded   Reason = 5 // unknown cause, requires an operator
)

var reasons = [...]string{"", "worker_lost", "lease_expired", "registration", "fault", "unrecorded"}

// String returns the name in the API.
func (r Reason) String() string { return word(reasons[:], uint8(r)) }

// WebhookKind is the event of a webhook.
type WebhookKind uint8

// The kinds are persisted: append only.
const (
	WebhookNone            WebhookKind = 0
	WebhookWatchdogTrip    WebhookKind = 1  // a job reached its time limit or idle timeout
	WebhookVerifyFailed    WebhookKind = 2  // a verify script found a fault
	WebhookDeviceUnhealthy WebhookKind = 3  // any other fault
	WebhookWorkerLost      WebhookKind = 4  // no contact with the device's host
	WebhookJobLost         WebhookKind = 5  // no contact with the job's host
	WebhookLeaseExpired    WebhookKind = 6  // an attached host did not report a lease
	WebhookDeviceRecovered WebhookKind = 7  // a device returned from quarantine automatically
	WebhookSessionSilent   WebhookKind = 8  // no contact with the client of a hold
	WebhookSessionContact  WebhookKind = 9  // contact again
	WebhookGap             WebhookKind = 10 // webhooks were dropped
	// The next four kinds are notifications, which only jobs and holds with Notify have.
	WebhookJobStarted WebhookKind = 11 // after a time in the queue
	WebhookJobEnded   WebhookKind = 12
	WebhookHoldEnding WebhookKind = 13 // a hold reaches its time limit soon
	WebhookJobIdle    WebhookKind = 14 // its GPUs are idle, and it may end

	WebhookRackSilent  WebhookKind = 15 // no contact with most hosts of a rack
	WebhookRackContact WebhookKind = 16 // contact again

	WebhookJobKept WebhookKind = 17 // a hold keeps the devices of a failed job; without Notify, for its submitter

	WebhookResultsEvicted WebhookKind = 18 // see Work.EvictedAtMS; without Notify, for the submitter

	WebhookProblem      WebhookKind = 19 // a Problem has lasted
	WebhookProblemEnded WebhookKind = 20
)

// Notice reports whether the webhook is a notification for the people in JobSpec.Notify.
func (k WebhookKind) Notice() bool {
	return k >= WebhookJobStarted && k <= WebhookJobIdle || k == WebhookJobKept || k == WebhookResultsEvicted
}

var webhookKinds = [...]string{
	"", "watchdog_trip", "verify_failed", "device_unhealthy", "worker_lost", "job_lost", "lease_expired", "device_recovered",
	"hold_session_silent", "hold_session_heard", "webhook_gap", "job_started", "job_ended", "hold_ending", "job_idle",
	"rack_silent", "rack_returned", "job_kept", "results_evicted", "problem", "problem_resolved",
}

// String returns the name in the API.
func (k WebhookKind) String() string { return word(webhookKinds[:], uint8(k)) }

// Origin is the part of the system that caused the end of a job.
type Origin uint8

// The origins are persisted: append only.
const (
	OriginJob    Origin = 0
	OriginAgent  Origin = 1
	OriginDevice Origin = 2
	OriginHost   Origin = 3
	OriginUser   Origin = 4 // killed or cancelled by request
)

var origins = [...]string{"job", "agent", "device", "host", "user"}

// String returns the name in the API.
func (o Origin) String() string { return word(origins[:], uint8(o)) }

// OutputState describes how much of the output of a job is stored.
type OutputState uint8

// The states are persisted: append only.
const (
	OutputNone    OutputState = 0 // the job has not ended, or never started
	OutputStored  OutputState = 1 // complete
	OutputPartial OutputState = 2 // a range is missing, or the length is unknown
	OutputStoring OutputState = 3 // not used; the lease table does not contain the progress of copies
)

var outputStates = [...]string{"", "stored", "partial", "storing"}

// String returns the name in the API.
func (o OutputState) String() string { return word(outputStates[:], uint8(o)) }

// Source is the source of a label. A detected label overrides a declared one.
type Source uint8

// The sources are persisted: append only.
const (
	Declared Source = 0
	Detected Source = 1
)

// String returns the name in the API.
func (s Source) String() string {
	if s == Detected {
		return "detected"
	}
	return "declared"
}

// Seconds formats a number of seconds for messages, such as 1h30m, 48h or 3d.
func Seconds(s int64) string {
	const day = 24 * 3600
	if s > 2*day && s%day == 0 {
		return strconv.FormatInt(s/day, 10) + "d"
	}
	text := (time.Duration(s) * time.Second).String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

func word(words []string, n uint8) string {
	if int(n) < len(words) {
		return words[n]
	}
	return "unrecorded"
}
