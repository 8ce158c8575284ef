package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// workKeys are a job's keys in the result indexes. A zero key means that the job is not in that
// index.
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
	v.receipts.move(receiptKeyOf(old), receiptKeyOf(now))
	v.spared.move(was.spared, is.spared)
	v.readers.move(old, now, sourcesOfReader, sharesSources)
}

// isSpared reports whether a finished job is exempt from pruning, because its results have a reader
// or are being uploaded.
func isSpared(j *model.Job) bool {
	return j.State.Terminal() && j.Work != nil && (j.Work.Read || j.Storing())
}

// neededDirectory returns the host on which j's directory is still needed or awaits upload, or "".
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

// servesRest reports whether a job's files outside --results are available only from its host.
func servesRest(j *model.Job) bool {
	return j.Work.Run.Served && j.HasRest() && !j.Work.RestCurrent() && !j.Work.RestUnsaved.Final()
}

// jobsNamed returns the jobs stored under name in an index, sorted by number.
func (v *View) jobsNamed(x *index[namedKey], name string) (rows []*model.Job) {
	x.tree.Ascend(namedKey{name, firstOrder}, func(k namedKey) bool {
		if k.name == name {
			rows = append(rows, v.jobs.get(k.Number))
		}
		return k.name == name
	})
	return rows
}

// UploadsOn returns the jobs whose results a host must upload, sorted by number. The caller owns
// the slice.
func (v *View) UploadsOn(host string) []*model.Job {
	return slices.DeleteFunc(v.jobsNamed(&v.directories, host), func(j *model.Job) bool {
		return !j.WantsUpload() && !j.WantsRest() && !j.WantsSave() && !j.WantsSavedRest()
	})
}

// BoundJobs returns the queued jobs that are pinned to the host holding their input files, sorted
// by host and number. The caller owns the slice.
func (v *View) BoundJobs() (rows []*model.Job) {
	for k := range v.bound.tree.Scan {
		rows = append(rows, v.jobs.get(k.Number))
	}
	return rows
}

// KeptDirectories returns the sorted numbers of the job directories that a host must not delete. A
// finished job's directory expires normally even if its upload failed, unless another job needs it.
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
