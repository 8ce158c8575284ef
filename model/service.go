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
	MaxShare          = 100 // users who can be listed in Service.Share
	// MaxFailedStarts is how many consecutive starts can end without becoming ready before a
	// service is marked failed. It does not apply if the same specification has been ready before
	// (Service.Proven).
	MaxFailedStarts = 5

	maxReadyPath = 1024 // bytes
)

// Service is a named HTTP server that rc keeps running as a series of jobs.
type Service struct {
	Name string `cbor:"1,keyasint"`
	// Spec is the specification of each of its jobs. Spec.Serves is never nil.
	Spec     JobSpec `cbor:"2,keyasint"`
	Identity string  `cbor:"3,keyasint"` // identifies the owner's token, as in Job.Identity
	// Share lists the sorted names of the tokens that can call the service besides its owner, or
	// contains only ShareAll.
	Share []string     `cbor:"4,keyasint,omitempty"`
	State ServiceState `cbor:"5,keyasint"`
	// Job is the number of the service's newest job, which may have ended or been deleted. Requests
	// are never routed to an older job.
	Job uint64 `cbor:"6,keyasint,omitempty"`
	// Reason explains the current state, for display.
	Reason  string `cbor:"7,keyasint,omitempty"`
	SinceMS int64  `cbor:"8,keyasint"` // cluster time at which it entered its state
	// FailedStarts counts the most recent consecutive jobs that ended without becoming ready.
	FailedStarts uint32 `cbor:"9,keyasint,omitempty"`
	// Listener is the address and port on which the service's newest job listens. It is "" unless
	// the service is ready.
	Listener string `cbor:"10,keyasint,omitempty"`
	// WasReady is set once the newest job has become ready.
	WasReady bool `cbor:"11,keyasint,omitempty"`
	// Exits counts the most recent consecutive jobs that ended soon after starting. The restart
	// delay grows with this count.
	Exits uint32 `cbor:"12,keyasint,omitempty"`
	// RestartAtMS is when the restart delay ends, as a time for display. RestartUptimeMS is the
	// same moment on the cluster's uptime clock, which drives timeouts.
	RestartAtMS     int64 `cbor:"13,keyasint,omitempty"`
	RestartUptimeMS int64 `cbor:"14,keyasint,omitempty"`
	// SleptFor is the number of the queued job for which the idle service was stopped (put to
	// sleep) to free its devices, or 0. It is cleared when the service next starts. If a request
	// wakes the service before the queued job has received the devices, the service waits in the
	// restarting state, at most until RestartUptimeMS.
	SleptFor uint64 `cbor:"15,keyasint,omitempty"`
	// Restored is set if the service was restored from a backup and no host has since reported its
	// job as ready. The owner may have stopped the service after the backup was taken, so it does
	// not restart automatically.
	Restored bool `cbor:"16,keyasint,omitempty"`
	// AdminPriority is set if an administrator chose the priority, so Settings.MaxPriority does not
	// apply. It is passed on to each of the service's jobs.
	AdminPriority bool `cbor:"17,keyasint,omitempty"`

	// The following fields are set only from feature level 5 on.

	// Proven is set if an earlier job with this specification became ready.
	Proven bool `cbor:"650,keyasint,omitempty"`
	// FailingSinceMS is the cluster uptime at which a service that had been ready began to fail,
	// that is, when the first of the jobs counted in FailedStarts ended.
	FailingSinceMS int64 `cbor:"651,keyasint,omitempty"`
	// Correctable is set if this specification replaced one whose job was ready. If the new job
	// fails to start, the service's devices then stay reserved until CorrectByMS (a cluster
	// uptime), so that the owner can correct the specification. CorrectByMS is 0 until the first
	// failed start.
	Correctable bool  `cbor:"652,keyasint,omitempty"`
	CorrectByMS int64 `cbor:"653,keyasint,omitempty"`
	// Leaving is set while the service's job still runs on a host that is being emptied for
	// maintenance (drained).
	Leaving bool `cbor:"654,keyasint,omitempty"`

	// StoppedBy is the user who stopped the service, and StopReason is the reason they gave. Both
	// are set from feature level 7 on.
	StoppedBy  string `cbor:"971,keyasint,omitempty"`
	StopReason string `cbor:"972,keyasint,omitempty"`
}

// OwnedBy reports whether a request comes from the service's owner. identity, which identifies the
// request's token, must match, and so must the submitter's name unless it is "".
func (s *Service) OwnedBy(identity, submitter string) bool {
	return identity == s.Identity && (submitter == "" || submitter == s.Spec.Submitter)
}

// OwnerKey returns the name under which the files of the service's owner are stored.
func (s *Service) OwnerKey() string { return OwnerKey(s.Identity, s.Spec.Submitter) }

// ShareAll, as the only element of Service.Share, lets every token that may call services call this
// one.
const ShareAll = "all"

// ServiceState is a service's lifecycle state.
type ServiceState uint8

// The states are persisted: append only.
const (
	ServiceStopped    ServiceState = 0 // stays stopped until its owner starts it
	ServiceStarting   ServiceState = 1 // its job is queued or not yet ready
	ServiceReady      ServiceState = 2 // its job serves requests
	ServiceRestarting ServiceState = 3 // its job has ended, and the next one follows after a pause
	ServiceSleeping   ServiceState = 4 // stopped while idle to free its devices; the next request starts it
	ServiceFailed     ServiceState = 5 // is not restarted until its owner starts it
)

var serviceStates = [...]string{"stopped", "starting", "ready", "restarting", "sleeping", "failed"}

// String returns the name in the API.
func (s ServiceState) String() string { return word(serviceStates[:], uint8(s)) }

// HasJob reports whether a service in this state has a current job. If so, Service.Job is queued,
// starting or running, and is the job to which requests are routed.
func (s ServiceState) HasJob() bool { return s == ServiceStarting || s == ServiceReady }

// Serves holds the part of a job's specification that applies only to a service's job.
type Serves struct {
	Service string `cbor:"1,keyasint"`
	// Ready is the HTTP path that must return 2xx before the job receives requests. If it is "",
	// the job's port only needs to be open.
	Ready string `cbor:"2,keyasint,omitempty"`
	// YieldAfterMS is how long the service must be idle before rc can stop it (put it to sleep) to
	// free its devices for a queued job. If it is 0, the service never sleeps.
	YieldAfterMS int64 `cbor:"3,keyasint,omitempty"`
}

// ServiceReport is what a host reports about a service's job once the job is ready.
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

// CleanShare validates, sorts and deduplicates names for Service.Share. The error is a message for
// the owner.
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
