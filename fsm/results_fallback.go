package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// When an attempt starts in a new directory with all of the job's files, the previous attempt's
// directory becomes the fallback: a backup in case the new host is lost. The previous fallback is
// then superseded and can be deleted. A directory that no later attempt has copied is neither, so
// its host treats it as the last copy.

const (
	// maxSuperseded limits model.Work.Superseded. A host that misses its entry keeps the directory until it expires.
	maxSuperseded = 8
	// maxOldDirectories limits the jobs whose old directories a host is told about; the newest come first.
	maxOldDirectories = 2000
)

// passFallback sets the fallback directory of a starting attempt in next. before is the job row
// that still contains the previous attempt's Work.
func (t *txn) passFallback(before *model.Job, next *model.Work, prepared *model.Prepared) {
	w := before.Work
	next.Superseded = w.Superseded
	if !next.Run.Served || !w.Run.Served || prepared == nil || prepared.Lost {
		return
	}
	stayed := w.Run.Host == before.Host && w.Reuses
	switch {
	case stayed:
		next.Fallback = w.Fallback
	case prepared.Reused: // it runs in the directory of its fallback
	case t.lacksOwn(before):
		if !before.NoResults && !isUnreadable(w) {
			next.Fallback = w.Fallback // this attempt started from the fallback or a newer copy
		}
	default:
		next.Fallback = new(w.Run)
		if w.Fallback != nil {
			retained := w.Superseded[max(len(w.Superseded)+1-maxSuperseded, 0):]
			next.Superseded = append(slices.Clone(retained), oldDirectory(before, w.Fallback))
		}
	}
}

// lacksOwn reports whether a new directory on the job's assigned host would be missing files that
// this rank wrote earlier.
func (v *View) lacksOwn(j *model.Job) bool {
	return slices.ContainsFunc(bothParts[:], func(part model.Part) bool { return v.obtained(j, input{of: j, part: part}).outdated })
}

// returnsToFallback reports whether a job is assigned to the host of its fallback directory, and
// that directory contains its newest available files. w is the job's Work.
func (v *View) returnsToFallback(j *model.Job, w *model.Work) bool {
	if w.Fallback == nil || w.Fallback.Host != j.Host || j.Hosts > 1 {
		return false
	}
	paths, rest := v.locate(j, w, model.PartPaths), v.locate(j, w, model.PartRest)
	return (paths.run != nil || rest.run != nil) && max(paths.attempt(), rest.attempt()) == w.Fallback.Attempt
}

func oldDirectory(j *model.Job, run *model.Run) model.OldDirectory {
	return model.OldDirectory{Host: run.Host, Number: j.FirstRank(), Lease: run.Lease}
}

// oldHosts returns the sorted hosts that hold a job's fallback or superseded directories. j can be
// nil.
func oldHosts(j *model.Job) (hosts []string) {
	if j == nil || j.Work == nil {
		return nil
	}
	if j.Work.Fallback != nil {
		hosts = append(hosts, j.Work.Fallback.Host)
	}
	for _, d := range j.Work.Superseded {
		hosts = append(hosts, d.Host)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

func (v *View) indexOldDirectories(old, now *model.Job) {
	was, is := oldHosts(old), oldHosts(now)
	if slices.Equal(was, is) {
		return
	}
	for _, host := range was {
		v.earlierDirs.drop(namedKey{host, scheduler.Order{Number: old.Number}})
	}
	for _, host := range is {
		v.earlierDirs.add(namedKey{host, scheduler.Order{Number: now.Number}})
	}
}

// reliesOnFallback reports whether a job's fallback directory contains its newest available files.
func (v *View) reliesOnFallback(j *model.Job) bool {
	w := j.Work
	a := v.agents.get(w.Run.Host)
	away := a == nil || a.Silent
	// Ranks start at different times, and later ranks fetch the files that this rank started with.
	ranksFetch := w.Run.EndedAtMS == 0 && slices.ContainsFunc(v.Ranks(j), func(rank *model.Job) bool { return rank.State == model.JobAssigned })
	return slices.ContainsFunc(bothParts[:], func(part model.Part) bool {
		l := storedLocation(j, w, part)
		fallbackIsNewer := l.outdated && isOlder(l.version, w.Fallback)
		return fallbackIsNewer && (away || ranksFetch || l.unsaved.Final())
	})
}

// regainLost makes the files on a lost host available to queued jobs again when the host returns.
// Below command.LevelRetryWait, this applies only to jobs that rely on their fallback. It skips
// jobs whose old process is still on the host, because that process may never stop.
func (t *txn) regainLost(b *command.AgentRegister, rebooted bool) {
	for _, j := range t.jobsNamed(&t.directories, b.Host) {
		w := j.WorkState()
		if j.State != model.JobQueued || !w.Run.Served || w.Unsaved != model.UnsavedHostLost {
			continue
		}
		remains := !rebooted && slices.Contains(b.Jobs, model.JobRef{Job: j.Number, Lease: w.Run.Lease})
		regains := t.countsProgress() || (w.Fallback != nil && t.reliesOnFallback(j))
		if regains && !remains {
			setUnsaved(&w, 0)
			t.emitResults(t.putWork(j, w), "")
		}
	}
}

func hasFallbackOn(j *model.Job, host string) bool {
	return j.Work.Fallback != nil && j.Work.Fallback.Host == host
}

// OldDirectories returns a host's directories that are not last copies. The host should retain
// fallbacks while it has disk space, and delete superseded directories. The caller owns the slices.
func (v *View) OldDirectories(host string) (fallbacks, superseded []model.OldDirectory) {
	jobs := v.jobsNamed(&v.earlierDirs, host)
	for _, j := range jobs[max(len(jobs)-maxOldDirectories, 0):] {
		if hasFallbackOn(j, host) && !v.reliesOnFallback(j) {
			fallbacks = append(fallbacks, model.OldDirectory{Number: j.FirstRank(), Lease: j.Work.Fallback.Lease})
		}
		for _, d := range j.Work.Superseded {
			if d.Host == host {
				superseded = append(superseded, model.OldDirectory{Number: d.Number, Lease: d.Lease})
			}
		}
	}
	return fallbacks, superseded
}

// neededFallbacks returns the numbers of a host's fallback directories that unfinished jobs need.
func (v *View) neededFallbacks(host string) (numbers []uint64) {
	for _, j := range v.jobsNamed(&v.earlierDirs, host) {
		if hasFallbackOn(j, host) && (!j.State.Terminal() || j.Work.Read) && v.reliesOnFallback(j) {
			numbers = append(numbers, j.FirstRank())
		}
	}
	return numbers
}
