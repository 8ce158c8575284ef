package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// When a job starts in a new directory with all its files, the one that it leaves becomes its fallback, and the
// fallback before is superseded. A directory whose files no later attempt has got is neither, so its host
// treats it as a last copy.

const (
	// maxSuperseded limits model.Work.Superseded. A host that misses its entry keeps the directory until it expires.
	maxSuperseded = 8
	// maxOldDirectories limits the jobs whose old directories a host is told about; the newest come first.
	maxOldDirectories = 2000
)

// passFallback sets the fallback of the attempt that starts. before has the Work of the attempt before.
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
			next.Fallback = w.Fallback // it has started with that, or with something newer
		}
	default:
		next.Fallback = new(w.Run)
		if w.Fallback != nil {
			retained := w.Superseded[max(len(w.Superseded)+1-maxSuperseded, 0):]
			next.Superseded = append(slices.Clone(retained), oldDirectory(before, w.Fallback))
		}
	}
}

// lacksOwn reports whether a new directory of a job with a host lacks something that this rank has written.
func (v *View) lacksOwn(j *model.Job) bool {
	return slices.ContainsFunc(bothParts[:], func(part model.Part) bool { return v.obtained(j, input{of: j, part: part}).outdated })
}

// returnsToFallback reports whether the newest files of a job with the Work w are in its fallback on its host.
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

// oldHosts returns the sorted hosts that have the fallback of a job or a superseded directory. j can be nil.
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

// reliesOnFallback reports whether the fallback of a job has its newest files that can be reached.
func (v *View) reliesOnFallback(j *model.Job) bool {
	w := j.Work
	a := v.agents.get(w.Run.Host)
	away := a == nil || a.Silent
	// Ranks start one after the other, and the later ones get the files that this one has started with.
	ranksFetch := w.Run.EndedAtMS == 0 && slices.ContainsFunc(v.Ranks(j), func(rank *model.Job) bool { return rank.State == model.JobAssigned })
	return slices.ContainsFunc(bothParts[:], func(part model.Part) bool {
		l := storedLocation(j, w, part)
		fallbackIsNewer := l.outdated && isOlder(l.version, w.Fallback)
		return fallbackIsNewer && (away || ranksFetch || l.unsaved.Final())
	})
}

// regainLost gives queued jobs the newer files of a lost host that has returned. Below command.LevelRetryWait, it does
// so only for those that rely on their fallback. A program that is still there may never stop.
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

// OldDirectories returns the directories of a host that are no last copies: those that it should keep while it has
// room, and those that it should delete. The caller owns the slices.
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

// neededFallbacks returns the numbers of the fallbacks on a host that an unfinished job needs.
func (v *View) neededFallbacks(host string) (numbers []uint64) {
	for _, j := range v.jobsNamed(&v.earlierDirs, host) {
		if hasFallbackOn(j, host) && (!j.State.Terminal() || j.Work.Read) && v.reliesOnFallback(j) {
			numbers = append(numbers, j.FirstRank())
		}
	}
	return numbers
}
