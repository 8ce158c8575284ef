package wire

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/internal/text/textfmt"
)

// maxHosts is how many hosts a line of a status names.
const maxHosts = 4

// someDevices returns the ranges of devices on the first hosts, and the number of the others.
func someDevices(ids []string, hosts int) string {
	shown, more := textfmt.OnFirstHosts(ids, hosts)
	if more > 0 {
		return fmt.Sprintf("%s and %d more", shown, more)
	}
	return shown
}

// predicate contains the words that follow the names of one device, and of several.
type predicate struct{ one, several string }

// of returns the sentence about some devices.
func (p predicate) of(ids []string) string {
	if len(ids) > 1 {
		return someDevices(ids, maxHosts) + " " + p.several
	}
	return someDevices(ids, maxHosts) + " " + p.one
}

// problemWords contains the problems that Causes merges, by code. The cause follows the words.
var problemWords = map[string]predicate{
	ProblemQuarantined: {"is out of service: ", "are out of service: "},
	ProblemSuspect:     {"may be faulty: ", "may be faulty: "},
	ProblemUsedOutside: {"is used outside rc by ", "are used outside rc by "},
}

// Causes returns the problems of a status for people: one for all devices with the same cause, without
// the UUIDs of GPUs. Other problems stay as they are.
func (s *Status) Causes() (causes []Problem) {
	type kind struct {
		code, cause string
		returns     bool
	}
	places := map[kind]int{}
	for _, p := range s.OwnProblems() {
		words, known := problemWords[p.Code]
		merges := known && p.Devices != nil && !p.Full
		if !merges || p.Cause == "" {
			causes = append(causes, p)
			continue
		}
		k := kind{p.Code, p.Cause, p.ReturnsByItself}
		if _, known := places[k]; !known {
			places[k] = len(causes)
			causes = append(causes, Problem{Code: p.Code, Cause: p.Cause, Command: p.Command, Since: p.Since})
		}
		all := &causes[places[k]]
		all.Devices = append(all.Devices, p.Devices...)
		all.Message = words.of(all.Devices) + p.Cause
		all.Headline, _, _ = strings.Cut(all.Message, ": ")
		returns := "it returns"
		if len(all.Devices) > 1 {
			returns = "they return"
		}
		if k.returns {
			all.Message += "; " + returns + " to service automatically once this is fixed"
		}
	}
	return causes
}

// changeWords contains the changes that MergedChanges merges.
var changeWords = map[DeviceChange]predicate{
	ChangeQuarantined: {"was taken out of service", "were taken out of service"},
	ChangeCleared:     {"is no longer out of service", "are no longer out of service"},
	ChangeReturned:    {"returned to service", "returned to service"},
	ChangeRemoved:     {"was removed", "were removed"},
}

// sameChange is the time within which the same change of several devices is shown as one.
const sameChange = 10 * time.Minute

// MergedChanges returns the changes of a status for people, newest first: one for devices that have changed in the
// same way, and without the causes that Causes reports.
func (s *Status) MergedChanges() []StatusChange {
	type change struct {
		StatusChange
		devices []string
	}
	var changes []change
	oldest := map[string]int{} // the last change in the list, by device
	causes := s.Causes()
	for _, c := range s.Changes {
		if _, merges := changeWords[c.Code]; !merges {
			changes = append(changes, change{StatusChange: c})
			continue
		}
		if slices.ContainsFunc(causes, func(p Problem) bool {
			return slices.Contains(p.Devices, c.Device) && strings.HasPrefix(p.Cause, c.Cause) // later faults are appended
		}) {
			c.Cause = ""
		}
		// The changes of one device keep their order. A repeated one is shown once.
		from := oldest[c.Device]
		at := slices.IndexFunc(changes[from:], func(other change) bool {
			alike := other.Code == c.Code && other.Cause == c.Cause
			return alike && (other.At.Sub(c.At) <= sameChange || slices.Contains(other.devices, c.Device))
		})
		if at < 0 {
			at, changes = len(changes)-from, append(changes, change{StatusChange: c})
		}
		oldest[c.Device] = from + at
		if same := &changes[from+at]; !slices.Contains(same.devices, c.Device) {
			same.devices = append(same.devices, c.Device)
		}
	}
	out := make([]StatusChange, len(changes))
	for i, c := range changes {
		out[i] = StatusChange{At: c.At, Message: c.Message}
		if c.devices == nil {
			continue
		}
		slices.Sort(c.devices)
		out[i].Message = changeWords[c.Code].of(c.devices)
		if c.Cause != "" {
			out[i].Message += ": " + c.Cause
		}
	}
	return out
}
