package volume

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"time"

	"rcd/filecopy"
)

// This file decides which version of each file a new volume gets. It does no I/O. Paths are relative
// to the volume.

// jobResults is what one job has changed at the volume's path.
type jobResults struct {
	id         string
	submitted  time.Time       // by this machine's clock
	ancestors  map[string]bool // the jobs that it continued with --from or --resume, transitively
	files      map[string]resultFile
	deleted    []string
	copySource string // JOB:PATH, for rc cp
}

type resultFile struct {
	filecopy.VolumeEntry
	host string
}

// source is a job and the host that has some of its results.
type source struct {
	job  *jobResults
	host string
}

// conflict is a file with two versions, of which neither derives from the other.
type conflict struct {
	name, job string
	otherJob  string // "" for the local version
}

// seed is the contents of a new volume.
type seed struct {
	local    *upload
	tree     filecopy.VolumeTree
	results  map[string]source // the files and links of tree that come from jobs
	conflict *conflict         // if not nil, tree has the newest job's version
}

// sources returns the distinct sources of the results, the newest first.
func (s *seed) sources() []source {
	distinct := map[source]bool{}
	for _, from := range s.results {
		distinct[from] = true
	}
	return slices.SortedFunc(maps.Keys(distinct), func(a, b source) int {
		return cmp.Or(b.job.submitted.Compare(a.job.submitted), cmp.Compare(b.job.id, a.job.id), cmp.Compare(a.host, b.host))
	})
}

// change is a job's version of a path.
type change struct {
	resultFile
	job     *jobResults
	deleted bool
}

func (c change) is(e filecopy.VolumeEntry) bool { return !c.deleted && sameVersion(c.VolumeEntry, e) }

// merge applies the results of jobs, the oldest first, to the local files. supersedes reports whether
// a job's version of a path may replace the local one.
func merge(local filecopy.VolumeTree, jobs []*jobResults, supersedes func(j *jobResults, name string) bool) *seed {
	history := map[string][]change{}
	for _, j := range jobs {
		for _, name := range j.deleted {
			history[name] = append(history[name], change{job: j, deleted: true})
		}
		for name, f := range j.files {
			history[name] = append(history[name], change{resultFile: f, job: j})
		}
	}
	s := &seed{tree: filecopy.VolumeTree{}, results: map[string]source{}}
	maps.Copy(s.tree, local)
	for _, name := range slices.Sorted(maps.Keys(history)) {
		changes := history[name]
		if mine, isLocal := local[name]; isLocal {
			pending := changesAfter(changes, mine)
			if len(pending) == 0 {
				continue
			}
			first := pending[0].job
			continuesLocal := len(pending) < len(changes) && first.ancestors[changes[len(changes)-len(pending)-1].job.id]
			if !mine.Mode.IsDir() && !continuesLocal && !supersedes(first, name) {
				s.conflict = cmp.Or(s.conflict, &conflict{name: name, job: pending[len(pending)-1].job.id})
			}
			changes = pending
		}
		s.apply(name, changes)
	}
	s.dropOrphans()
	if c := s.conflict; c != nil {
		c.job, c.otherJob = lastOfRun(jobs, c.job, c.otherJob), lastOfRun(jobs, c.otherJob, c.job)
	}
	return s
}

// lastOfRun returns the newest job that continued id but not rival, so that choosing a side of a
// conflict never selects an older checkpoint.
func lastOfRun(jobs []*jobResults, id, rival string) string {
	for _, j := range slices.Backward(jobs) {
		if j.ancestors[id] && !j.ancestors[rival] {
			return j.id
		}
	}
	return id
}

// changesAfter returns the changes that follow the local version, or all if no job wrote that version.
func changesAfter(changes []change, local filecopy.VolumeEntry) []change {
	for i, c := range slices.Backward(changes) {
		if c.is(local) {
			return changes[i+1:]
		}
	}
	return changes
}

// apply takes the last of the changes to a path.
func (s *seed) apply(name string, changes []change) {
	last := changes[len(changes)-1]
	for _, earlier := range slices.Backward(changes) {
		continued := earlier.job == last.job || last.job.ancestors[earlier.job.id]
		losesData := !earlier.deleted && !earlier.Mode.IsDir() && !last.is(earlier.VolumeEntry)
		if losesData && !continued {
			s.conflict = cmp.Or(s.conflict, &conflict{name: name, job: last.job.id, otherJob: earlier.job.id})
		}
	}
	if last.deleted {
		delete(s.tree, name)
		return
	}
	s.tree[name] = last.VolumeEntry
	if !last.Mode.IsDir() {
		s.results[name] = source{last.job, last.host}
	}
}

// dropOrphans resolves paths that one source has as a directory, and another as a file or link.
// A job's version wins over the local one.
func (s *seed) dropOrphans() {
	if len(s.results) == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.tree)) {
		for parent := path.Dir(name); parent != "."; parent = path.Dir(parent) {
			if e, found := s.tree[parent]; !found || e.Mode.IsDir() {
				continue
			}
			loser, winner := name, s.results[parent].job
			if winner == nil {
				loser, winner = parent, s.results[name].job
			}
			if winner != nil {
				s.conflict = cmp.Or(s.conflict, &conflict{name: parent, job: winner.id})
			}
			delete(s.tree, loser)
			delete(s.results, loser)
		}
	}
}
