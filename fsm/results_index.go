package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// workKeys are the keys of a job in the indexes about results. The zero key means that it is not in the index.
type workKeys struct{ directory, bound, away, spared namedKey }

func workKeysOf(j *model.Job) (k workKeys) {
	if j == nil || j.Kind != model.KindJob || !j.HasDirectory() {
		return k
	}
	order := scheduler.Order{Number: j.Number}
	if host := neededDirectory(j); host != "" {
		k.directory = namedKey{host, order}
	}
	if host := j.BoundTo(); host != "" {
		k.bound = namedKey{host, order}
	}
	if awaitsHost(j) {
		k.away = namedKey{"", order}
	}
	if isSpared(j) {
		k.spared = namedKey{j.Submitter, order}
	}
	return k
}

// indexWork updates the indexes about results. old is nil for a new row, now for a deleted one.
func (v *View) indexWork(old, now *model.Job) {
	was, is := workKeysOf(old), workKeysOf(now)
	v.away.move(was.away, is.away)
	v.indexOldDirectories(old, now)
	v.directories.move(was.directory, is.directory)
	v.bound.move(was.bound, is.bound)
	v.indexStored(old, now)
	v.spared.move(was.spared, is.spared)
	v.readers.move(old, now, sourcesOfReader, sharesSources)
}

// isSpared reports whether a job has ended, and must not be pruned yet.
func isSpared(j *model.Job) bool {
	return j.State.Terminal() && j.Work != nil && (j.Work.Read || j.Storing())
}

// neededDirectory returns the host whose directory of a job is needed or is to be uploaded, or "".
func neededDirectory(j *model.Job) string {
	switch {
	case !j.State.Terminal() && j.FilesHost != "":
		return j.FilesHost
	case !j.State.Terminal():
		return j.WorkState().Run.Host
	case j.WantsUpload(), isSpared(j) && j.KeptBy != 0: // see readsLocally
		return j.Work.Run.Host
	case j.WantsRest(), isSpared(j) && servesRest(j):
		return j.Work.Run.Host
	}
	return ""
}

// servesRest reports whether only its host has the files of a job outside of its paths.
func servesRest(j *model.Job) bool {
	return j.Work.Run.Served && j.HasRest() && !j.Work.RestCurrent() && !j.Work.RestUnsaved.Final()
}

// jobsNamed returns the jobs with a name in an index, by number.
func (v *View) jobsNamed(x *index[namedKey], name string) (rows []*model.Job) {
	x.tree.Ascend(namedKey{name, firstOrder}, func(k namedKey) bool {
		if k.name == name {
			rows = append(rows, v.jobs.get(k.Number))
		}
		return k.name == name
	})
	return rows
}

// UploadsOn returns the jobs whose results a host must store, by number. The caller owns the slice.
func (v *View) UploadsOn(host string) []*model.Job {
	return slices.DeleteFunc(v.jobsNamed(&v.directories, host), func(j *model.Job) bool {
		return !j.WantsUpload() && !j.WantsRest() && !j.WantsSave() && !j.WantsSavedRest()
	})
}

// BoundJobs returns the queued jobs that are bound to a host, by host and number. The caller owns the slice.
func (v *View) BoundJobs() (rows []*model.Job) {
	for k := range v.bound.tree.Scan {
		rows = append(rows, v.jobs.get(k.Number))
	}
	return rows
}

// KeptDirectories returns the numbers of the directories that a host must not delete, sorted. The results of a
// finished job that cannot be stored expire like others, unless a job needs them.
func (v *View) KeptDirectories(host string) (numbers []uint64) {
	numbers = v.neededFallbacks(host)
	for _, j := range v.jobsNamed(&v.directories, host) {
		if !j.State.Terminal() || isSpared(j) {
			numbers = append(numbers, j.DirectoryNumber(host))
		}
	}
	for _, j := range v.LiveJobsOn(host) {
		if !j.HasDirectory() {
			continue
		}
		if user := v.jobs.get(j.DirectoryJob()); user != nil {
			numbers = append(numbers, user.DirectoryNumber(host))
		} else {
			numbers = append(numbers, j.DirectoryJob())
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}
