package model

import (
	"cmp"
	"slices"
	"time"
)

// If Job.KeepsAll is set, every file that a job writes is passed on to its later attempts. The
// files form two parts: those inside the job's --results paths (PartPaths), and the rest
// (PartRest). The controllers store each part if it fits their limits. Otherwise it stays on the
// host that ran the attempt, and other hosts download it from there. Such results are called
// "served".

// DefaultKeepResults is how long controllers and hosts keep results after their job ends.
const DefaultKeepResults = 30 * 24 * time.Hour

// KeepResults returns how long results are kept after their job ends, in milliseconds.
func (s *Settings) KeepResults() int64 {
	return cmp.Or(s.KeepResultsMS, DefaultKeepResults.Milliseconds())
}

// Part selects a subset of the files that a job wrote.
type Part uint8

// The parts are persisted: append only.
const (
	PartPaths Part = 0 // the files in JobSpec.Results, or all files if that is empty
	PartRest  Part = 1 // all other files
	PartAll   Part = 2 // both; never stored in the cluster state
)

// ResultSizes holds the number and size of the files that a job wrote, inside its --results paths
// and (Rest*) outside them. Links count as files.
type ResultSizes struct {
	Files     int64 `cbor:"1,keyasint,omitempty" json:"files"`
	Bytes     int64 `cbor:"2,keyasint,omitempty" json:"bytes"`
	RestFiles int64 `cbor:"3,keyasint,omitempty" json:"rest_files"`
	RestBytes int64 `cbor:"4,keyasint,omitempty" json:"rest_bytes"`
}

// SourcePath is a path that a job requests from the results of an earlier job or array, as in
// --from j-12:out.
type SourcePath struct {
	Job   uint64 `cbor:"1,keyasint"` // Job and Array identify the earlier job or array, as in Dependency
	Array bool   `cbor:"2,keyasint,omitempty"`
	Path  string `cbor:"3,keyasint"` // see CleanResultPath
}

// PathsOf returns the paths that the job requests from the results of a job or array in From, or
// nil for all files.
func (s *JobSpec) PathsOf(source Dependency) (paths []string) {
	for _, p := range s.FromPaths {
		if p.Job == source.Job && p.Array == source.Array {
			paths = append(paths, p.Path)
		}
	}
	return paths
}

// OldDirectory identifies a job directory that an earlier attempt left on a host. A later attempt
// can create a directory with the same name, so Lease is needed to tell the two apart.
type OldDirectory struct {
	Host   string `cbor:"1,keyasint,omitempty"`
	Number uint64 `cbor:"2,keyasint"` // the job number in the directory's name
	Lease  uint64 `cbor:"3,keyasint"` // the lease of the last attempt that ran there
}

// FetchFault identifies the earlier results (a LayerPart) that a host could not download or read
// while it prepared a job's directory.
type FetchFault struct {
	Job   uint64 `cbor:"1,keyasint"`
	Lease uint64 `cbor:"2,keyasint"`
	Part  Part   `cbor:"3,keyasint,omitempty"`
	// Cause is UnsavedHostAway, UnsavedDeleted, UnsavedUnreadable or UnsavedOldHost.
	Cause Unsaved `cbor:"4,keyasint"`
}

// HasRest reports whether the job can write files outside its --results paths.
func (s *JobSpec) HasRest() bool { return len(s.Results) > 0 && !slices.Contains(s.Results, ".") }

// RestCurrent reports whether the controllers have a final copy, from the latest attempt, of the
// "rest": the files that the job wrote outside its --results paths.
func (w *Work) RestCurrent() bool {
	return w.Rest != nil && w.Rest.Final && w.Rest.Lease == w.Run.Lease
}

// SavedRest returns the controllers' copy of the files that the job wrote outside its --results
// paths, if rc save made that copy while the job was running. Otherwise it returns nil.
func (w *Work) SavedRest() *Version {
	if w.Rest == nil || w.Rest.Final {
		return nil
	}
	return w.Rest
}

// WantsSavedRest reports whether rc save has stored the files in the job's --results paths, and is
// still waiting for the host to upload the other files.
func (j *Job) WantsSavedRest() bool {
	return j.State == JobRunning && j.Work != nil && j.Work.RestRequest != 0 && j.Work.Run.Served
}

// Bundles returns the sets of result files that the controllers store for the job, taken from
// w.Stored, w.Rest and w.Saved without duplicates. w can be nil.
func (w *Work) Bundles() (all []*Bundle) {
	if w == nil {
		return nil
	}
	for _, v := range [...]*Version{w.Stored, w.Rest, w.Saved} {
		if v != nil && v.Bundle != nil && !slices.ContainsFunc(all, func(b *Bundle) bool { return b.ID == v.Bundle.ID }) {
			all = append(all, v.Bundle)
		}
	}
	return all
}

// FetchFrom returns the host that has most of the input files that the job needs and the
// controllers do not store, or "" if there is none. See Work.FetchFrom.
func (j *Job) FetchFrom() string {
	if j.Work == nil {
		return ""
	}
	return j.Work.FetchFrom
}

// WantsRest reports whether the host must upload the files that the finished attempt wrote outside
// its --results paths. It is false while the files inside those paths are uploading.
func (j *Job) WantsRest() bool {
	w := j.Work
	if w == nil || !w.Run.Served || w.Run.EndedAtMS == 0 {
		return false
	}
	if !j.HasRest() || j.NoResults || j.Files {
		return false
	}
	if w.RestCurrent() || w.RestUnsaved.Final() || j.Uploading() {
		return false
	}
	if j.State.Terminal() {
		return j.KillCause == KillDrained
	}
	restartsOnSameHost := j.Host == w.Run.Host && j.Hosts <= 1
	return j.State == JobQueued || restartsOnSameHost
}

// Storing reports whether the host is still uploading files of the job's finished attempt to the
// controllers. Unlike Uploading, it also covers the files outside the --results paths. A failed
// upload does not count.
func (j *Job) Storing() bool { return j.Uploading() || (j.WantsRest() && j.Work.RestUnsaved == 0) }
