package model

import (
	"errors"
	"fmt"
	"slices"
)

// MaxAfter is the maximum number of dependencies of a job. An array counts as one.
const MaxAfter = 100

// Dependency is a job or array (the parent) that must end before another job can start.
type Dependency struct {
	// Job is the parent's number. A multi-node job is stored as one job per host, and this is the
	// number of the first (rank 0).
	Job   uint64 `cbor:"1,keyasint,omitempty"`
	Array bool   `cbor:"2,keyasint,omitempty"` // Job is the number of an array instead of a job
	Any   bool   `cbor:"3,keyasint,omitempty"` // the parent need not succeed, but must have started
}

// ID returns the public ID of the parent.
func (d Dependency) ID() string {
	if d.Array {
		return ArrayID(d.Job)
	}
	return JobID(d.Job)
}

// ParseDependencies converts job and array IDs to dependencies. Those in after must succeed,
// whereas those in afterAny can end with any result. The error is a message for the submitter.
func ParseDependencies(after, afterAny []string) (all []Dependency, err error) {
	for i, id := range slices.Concat(after, afterAny) {
		d, ok := Dependency{Any: i >= len(after)}, false
		if d.Job, ok = ParseJobID(id); !ok {
			d.Job, ok = ParseArrayID(id)
			d.Array = true
		}
		if !ok {
			return nil, fmt.Errorf("cannot wait for %.40q; use the complete ID of a job or an array, such as j-12 or a-12", id)
		}
		all = append(all, d)
	}
	return all, nil
}

// DependencyIDs reverses ParseDependencies. It returns the IDs of the parents that must succeed
// (after), and of those that can end with any result (afterAny).
func DependencyIDs(all []Dependency) (after, afterAny []string) {
	for _, d := range all {
		if d.Any {
			afterAny = append(afterAny, d.ID())
		} else {
			after = append(after, d.ID())
		}
	}
	return after, afterAny
}

func (s *JobSpec) checkAfter() error {
	switch {
	case len(s.After) > MaxAfter:
		return fmt.Errorf("a job can wait for at most %d jobs or arrays, and this one names %d; submit them as an array, and wait for that", MaxAfter, len(s.After))
	case len(s.After) > 0 && s.NoWait:
		return errors.New("a job that starts after others must be able to wait; omit no_wait")
	}
	return nil
}
