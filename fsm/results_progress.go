package fsm

import (
	"rcd/fsm/command"
	"rcd/model"
)

// A copy's progress is the running time that went into its files, measured in uptime across all of
// the job's attempts and the jobs that it resumes. Losing a host loses the difference between the
// progress there and that of the best remaining copy.

func (v *View) countsProgress() bool { return v.meta.Feature >= command.LevelRetryWait }

// runProgress returns the progress of a job's latest attempt, counted up to the last contact with
// its host.
func (v *View) runProgress(j *model.Job, run *model.Run) int64 {
	if run.EndedAtMS != 0 || j.StartUptimeMS == 0 {
		return run.ProgressMS
	}
	untilMS := v.UptimeMS()
	switch a := v.agents.get(j.Host); {
	case a == nil:
	case a.Silent:
		untilMS = a.ContactUptimeMS
	case a.DownUptimeMS != 0 && j.StartUptimeMS < a.RegisteredUptime:
		untilMS = a.DownUptimeMS
	}
	return run.ProgressMS + max(untilMS-j.StartUptimeMS, 0)
}

// bestProgress returns the highest progress among the copies from which a rank could continue. find
// chooses the copy of each input.
func (v *View) bestProgress(j *model.Job, find func(input) location) (ms int64) {
	paths, rest := v.resumedInputs(j)
	for _, inputs := range [...][]input{ownInputs([]*model.Job{j}), paths, rest} {
		for _, in := range inputs {
			if in.of.Work == nil || in.of.Rank != j.Rank {
				continue
			}
			if l := find(in); l.run != nil {
				ms = max(ms, l.run.ProgressMS)
			} else if l.version != nil {
				ms = max(ms, in.of.Work.StoredProgressMS)
			}
		}
	}
	return ms
}

// startProgress returns an attempt's initial progress, and how much of it is stored on the
// controllers. j must still contain the previous attempt's Work.
func (v *View) startProgress(j *model.Job, prepared *model.Prepared) (startMS, storedMS int64) {
	switch {
	case prepared == nil || prepared.Lost:
		return 0, 0
	case prepared.Reused && j.Work.Run.Host == j.Host:
		return j.Work.Run.ProgressMS, j.Work.StoredProgressMS
	}
	fromHost := false
	var versionMS int64 // a part can be newer than Work.StoredProgressMS
	bestMS := v.bestProgress(j, func(in input) location {
		l := v.obtained(j, in)
		fromHost = fromHost || l.run != nil
		if l.version != nil {
			versionMS = max(versionMS, l.version.ProgressMS)
		}
		return l
	})
	startMS = max(bestMS, versionMS)
	if fromHost {
		return startMS, min(j.Work.StoredProgressMS, startMS)
	}
	return startMS, startMS
}

// progressAtRisk returns how much progress a running job would lose with its host.
func (v *View) progressAtRisk(j *model.Job) int64 {
	elsewhere := v.bestProgress(j, func(in input) location {
		l := v.locateInput(in, in.of.Work)
		if l.run != nil && l.run.Host == j.Host {
			return storedLocation(in.of, in.of.Work, in.part)
		}
		return l
	})
	// A copy that this attempt did not start from contains none of its work, so cap the credit.
	elsewhere = min(elsewhere, max(j.Work.Run.ProgressMS, j.Work.StoredProgressMS))
	return max(v.runProgress(j, &j.Work.Run)-elsewhere, 0)
}

// storesAll reports whether a successful upload leaves both parts of a job's files up to date on
// the controllers. w must already contain the uploaded version.
func storesAll(j *model.Job, w *model.Work, b *command.ResultsReport) bool {
	if w.Stored == nil || w.Stored.Lease != b.Lease {
		return false
	}
	if b.Request == 0 && !w.Current() {
		return false
	}
	restIsEmpty := b.Sizes != nil && b.Sizes.RestFiles == 0
	if !j.HasRest() || !w.Run.Served || restIsEmpty {
		return true
	}
	return w.Rest != nil && w.Rest.Lease == b.Lease && w.Rest.ProgressMS >= w.Stored.ProgressMS
}

// lostProgress returns how much progress one part of rank's files loses when j starts in a new
// directory on its assigned host.
func (v *View) lostProgress(j, rank *model.Job, part model.Part) int64 {
	var versionMS int64 // a part can be newer than Work.StoredProgressMS
	gotMS := v.bestProgress(rank, func(in input) location {
		if in.part != part {
			return location{}
		}
		l := v.obtained(j, in)
		if l.version != nil {
			versionMS = max(versionMS, l.version.ProgressMS)
		}
		return l
	})
	return max(rank.WorkState().Run.ProgressMS-max(gotMS, versionMS), 0)
}

// withLoss adds the amount of lost work to a note about an outdated input.
func (v *View) withLoss(note model.WorkNote, j *model.Job, in input) model.WorkNote {
	note.LostMS = v.lostProgress(j, in.of, in.part)
	if in.part == model.PartRest || !in.of.HasRest() || !in.of.WorkState().Run.Served {
		return note
	}
	// If no files exist outside --results, that part has no version. StoredProgressMS then counts
	// it as stored along with the --results paths.
	unstoredMS := in.of.Work.Run.ProgressMS - in.of.Work.StoredProgressMS
	if restMS := min(v.lostProgress(j, in.of, model.PartRest), unstoredMS); restMS > note.LostMS {
		note.RestLostMS = restMS
	}
	return note
}
