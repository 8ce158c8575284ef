package model

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// Limits of services.
const (
	MaxServices       = 1000
	MaxServicesOfUser = 20
	MaxShare          = 100 // names in Service.Share
	// MaxFailedStarts is the number of starts in a row that never became ready, after which a service has failed,
	// unless it is Proven.
	MaxFailedStarts = 5

	maxReadyPath = 1024 // bytes
)

// Service is a name under which one job after the other serves requests.
type Service struct {
	Name string `cbor:"1,keyasint"`
	// Spec is the specification of each of its jobs. Spec.Serves is never nil.
	Spec     JobSpec `cbor:"2,keyasint"`
	Identity string  `cbor:"3,keyasint"` // scope of the owner's token
	// Share are the sorted names of the tokens that can call it besides the owner, or only ShareAll.
	Share []string     `cbor:"4,keyasint,omitempty"`
	State ServiceState `cbor:"5,keyasint"`
	// Job is its newest job, which may have ended or been deleted. No other job gets requests.
	Job uint64 `cbor:"6,keyasint,omitempty"`
	// Reason is why it is in its state, for display.
	Reason  string `cbor:"7,keyasint,omitempty"`
	SinceMS int64  `cbor:"8,keyasint"` // cluster time at which it entered its state
	// FailedStarts counts the last jobs in a row that ended without having been ready.
	FailedStarts uint32 `cbor:"9,keyasint,omitempty"`
	// Listener is where its newest job listens, while the service is ready; otherwise "".
	Listener string `cbor:"10,keyasint,omitempty"`
	// WasReady: its newest job has become ready.
	WasReady bool `cbor:"11,keyasint,omitempty"`
	// Exits counts the last jobs in a row that ended soon after their start. The pause grows with it.
	Exits uint32 `cbor:"12,keyasint,omitempty"`
	// RestartAtMS is the cluster time at which the pause of a restarting service ends, and RestartUptimeMS the
	// same in uptime.
	RestartAtMS     int64 `cbor:"13,keyasint,omitempty"`
	RestartUptimeMS int64 `cbor:"14,keyasint,omitempty"`
	// SleptFor is the job for which it has gone to sleep, until its next start; 0: none. If a request wakes it
	// before that job has its devices, it is restarting, at most until RestartUptimeMS.
	SleptFor uint64 `cbor:"15,keyasint,omitempty"`
	// Restored: the row is from before the loss of a lease table, and no host has reported its job as ready since.
	// Its owner may have stopped it, so it does not start again by itself.
	Restored bool `cbor:"16,keyasint,omitempty"`
	// AdminPriority is that of each of its jobs.
	AdminPriority bool `cbor:"17,keyasint,omitempty"`

	// The rest is set from feature level 5 on.

	// Proven: an earlier job with this specification has been ready.
	Proven bool `cbor:"650,keyasint,omitempty"`
	// FailingSinceMS is the uptime at which the first of the FailedStarts of a proven service has ended.
	FailingSinceMS int64 `cbor:"651,keyasint,omitempty"`
	// Correctable: the specification has replaced a ready one, so its failed starts keep the devices until
	// the uptime CorrectByMS, which is 0 before the first of them.
	Correctable bool  `cbor:"652,keyasint,omitempty"`
	CorrectByMS int64 `cbor:"653,keyasint,omitempty"`
	// Leaving: its job still runs on a drained host.
	Leaving bool `cbor:"654,keyasint,omitempty"`

	// StoppedBy is who has stopped it with a request, and StopReason the reason in that request. They are
	// set from feature level 7 on.
	StoppedBy  string `cbor:"971,keyasint,omitempty"`
	StopReason string `cbor:"972,keyasint,omitempty"`
}

// OwnedBy reports whether a caller owns the service, by the rule of Job.OwnedBy.
func (s *Service) OwnedBy(identity, submitter string) bool {
	return identity == s.Identity && (submitter == "" || submitter == s.Spec.Submitter)
}

// OwnerKey returns the key of its owner, see the function OwnerKey.
func (s *Service) OwnerKey() string { return OwnerKey(s.Identity, s.Spec.Submitter) }

// ShareAll in Service.Share admits every token that can call services.
const ShareAll = "all"

// ServiceState is what a service does.
type ServiceState uint8

// The states are persisted: append only.
const (
	ServiceStopped    ServiceState = 0 // until its owner starts it
	ServiceStarting   ServiceState = 1 // its job is queued or loads
	ServiceReady      ServiceState = 2 // its job serves requests
	ServiceRestarting ServiceState = 3 // its job has ended, and the next one follows after a pause
	ServiceSleeping   ServiceState = 4 // until the next request
	ServiceFailed     ServiceState = 5 // until its owner starts it
)

var serviceStates = [...]string{"stopped", "starting", "ready", "restarting", "sleeping", "failed"}

// String returns the name in the API.
func (s ServiceState) String() string { return word(serviceStates[:], uint8(s)) }

// HasJob reports whether Service.Job is queued or placed in this state, and gets the requests.
func (s ServiceState) HasJob() bool { return s == ServiceStarting || s == ServiceReady }

// Serves is the part of a job's specification that makes it the job of a service.
type Serves struct {
	Service string `cbor:"1,keyasint"`
	// Ready is the path that must return 2xx before the job gets requests; "": its port must be open.
	Ready string `cbor:"2,keyasint,omitempty"`
	// YieldAfterMS is the time without a request after which the service sleeps for a queued job; 0: never.
	YieldAfterMS int64 `cbor:"3,keyasint,omitempty"`
}

// ServiceReport is what a host reports about a job of a service that has become ready.
type ServiceReport struct {
	JobRef
	Listener string `cbor:"3,keyasint"` // address and port of the program's socket
	// IdleMS is the time since the last byte of a request or response, or since the job became ready.
	IdleMS int64 `cbor:"4,keyasint"`
}

var serviceName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-z][a-z0-9-]{0,39}$`) })

// CheckServiceName returns why a service cannot have this name, or nil.
func CheckServiceName(name string) error {
	switch {
	case !serviceName().MatchString(name):
		return fmt.Errorf("invalid name %.50q for a service; use up to 40 characters of a-z, 0-9 and -, and begin with a letter", name)
	case strings.HasPrefix(name, "j-"), strings.HasPrefix(name, "a-"):
		return fmt.Errorf("the name %q looks like the ID of a job or an array; choose one that does not begin with j- or a-", name)
	}
	return nil
}

// checkServes checks the options that only the job of a service has.
func (s *JobSpec) checkServes() error {
	if err := CheckServiceName(s.Serves.Service); err != nil {
		return err
	}
	switch ready := s.Serves.Ready; {
	case ready != "" && !isRequestPath(ready):
		return fmt.Errorf("invalid path %.50q for --ready; use a path of the program, such as /health", ready)
	case s.Serves.YieldAfterMS < 0 || s.Serves.YieldAfterMS > MaxDurationS*second:
		return errors.New("--yield-after must be from 0s to 3650d")
	case s.Serves.YieldAfterMS > 0 && s.Preemptible:
		return errors.New("a preemptible service yields its devices also while it has requests; omit --yield-after or --preemptible")
	}
	return nil
}

// isRequestPath reports whether a text can be the path and query of an HTTP request.
func isRequestPath(path string) bool {
	if len(path) > maxReadyPath || !strings.HasPrefix(path, "/") {
		return false
	}
	if strings.ContainsFunc(path, func(r rune) bool { return r <= ' ' || r >= unicode.MaxASCII }) {
		return false
	}
	for _, escaped := range strings.Split(path, "%")[1:] {
		if len(escaped) < 2 || strings.Trim(escaped[:2], "0123456789abcdefABCDEF") != "" {
			return false
		}
	}
	return true
}

// CleanShare returns names as Service.Share has them. The error is a message for the owner.
func CleanShare(names []string) ([]string, error) {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	for _, name := range names {
		if name == "" || CheckSubmitter(name) != nil || strings.ContainsFunc(name, unicode.IsSpace) {
			return nil, fmt.Errorf("cannot share a service with %.50q; use the names of tokens, or all", name)
		}
	}
	switch {
	case len(names) > 1 && slices.Contains(names, ShareAll):
		return nil, errors.New("--share all includes every user; omit the other names, or all")
	case len(names) > MaxShare:
		return nil, fmt.Errorf("a service can be shared with at most %d names; use fewer, or all", MaxShare)
	}
	return names, nil
}
