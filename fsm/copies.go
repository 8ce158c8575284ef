package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/model/selector"
	"rcd/scheduler"
)

// A copy transfers files between its client and a host. It has a lease like every other job, so that
// the host starts it once and the sweeps apply to it, but the lease has no devices. So it runs
// whichever job has the devices, also on a drained host, and is never queued.

// maxCopies is the limit of copies on one host. A few of them use all of its network or disk.
const maxCopies = 32

// checkCopy rejects a copy whose host is not in contact or is closed to the submitter, and one of another
// user's job.
func (t *txn) checkCopy(s *model.JobSpec, identity string) outcome {
	if s.Of == 0 {
		if a := t.checkPinned(s); a.Code != command.OK {
			return a
		}
	} else {
		switch j := t.jobs.get(s.Of); {
		case j == nil:
			return t.notFound("job", model.JobID(s.Of), steps.ListJobs)
		case !j.OwnedBy(identity, s.Submitter):
			return reject(command.NotJobOwner, "job %s belongs to %s, and only its owner can copy its files%s", j.ID(), j.Submitter, OwnerAdvice(j, identity, s.Submitter)).
				with(steps.ShowSelf, steps.ListOwnJobs)
		case j.Kind == model.KindCopy:
			return reject(command.BadRequest, "%s is a copy itself; name a job or a device", j.ID())
		case t.filesOf(j).Host != "":
		case j.State.Terminal():
			return reject(command.NoHost, "job %s never had a host (%s), so it has no files", j.ID(), j.State)
		default:
			return reject(command.NoHost, "job %s is still queued and has no host; try again when it has a device", j.ID())
		}
	}
	return t.checkHostOfCopy(s, identity)
}

// CheckDownload returns the host from which a copy would download the files of j for its owner, and
// the rejection that the copy would get because of that host, if any.
func (v *View) CheckDownload(j *model.Job) (host string, _ command.Result) {
	s := &model.JobSpec{Kind: model.KindCopy, Of: j.Number, Submitter: j.Submitter}
	return v.hostOfCopy(s), v.checkHostOfCopy(s, j.Identity).Result
}

// checkHostOfCopy rejects a copy whose host is not in contact or is closed to the submitter.
func (v *View) checkHostOfCopy(s *model.JobSpec, identity string) outcome {
	host := v.hostOfCopy(s)
	if a := v.checkGuestCopy(&model.Job{JobSpec: *s, Identity: identity}, host); a.Code != command.OK {
		return a
	}
	if a := v.agents.get(host); a == nil || a.Silent {
		return reject(command.HostSilent, "host %s is not in contact, so no files can be copied; try again when it is back", host).
			with(steps.ListHosts)
	}
	return outcome{}
}

// confinedBy returns model.Job.ConfinedBy for a copy on a host.
func (v *View) confinedBy(row *model.Job, host string) string {
	if g := v.GroupOf(host); g != nil && g.NoGuests && !g.Has(row.Account()) {
		return g.Name
	}
	return ""
}

// checkGuestCopy rejects a copy on the host of a group without guests, unless it is one of a member, or the host
// can limit it to a download of the files of a job. The direction is known only to the host.
func (v *View) checkGuestCopy(row *model.Job, host string) outcome {
	group := v.confinedBy(row, host)
	if group == "" {
		return outcome{}
	}
	const closed = "host %s belongs to group %s, which does not allow guests, "
	switch of := v.jobs.get(row.Of); {
	case of == nil:
		return reject(command.HostOfGroup, closed+"so you can only use rc cp --no-clobber JOB:PATH DIR to download the files of your jobs there", host, group).
			with(steps.ListGroups)
	case of.AwaitsFiles() && !of.State.Terminal():
		return reject(command.HostOfGroup, closed+"so job %s cannot receive its files; cancel it, then resubmit it to another host", host, group, of.ID()).
			with(suggest.RC("Cancel it", "kill", of.ID()))
	case !slices.ContainsFunc(v.DevicesOn(host), confinesCopies):
		return reject(command.HostOfGroup, closed+"and its rcd is too old to limit a copy to the files of job %s; ask its operator to upgrade it", host, group, of.ID()).
			with(steps.ListGroups)
	}
	return outcome{}
}

func confinesCopies(d *model.Device) bool {
	return !d.Absent && scheduler.ProtocolOf(d) >= model.ProtocolConfined
}

// hostOfCopy returns the host of a copy whose job has been checked, if it names one.
func (v *View) hostOfCopy(s *model.JobSpec) string {
	if j := v.jobs.get(s.Of); j != nil {
		return v.filesOf(j).Host
	}
	host, _ := model.SplitDeviceID(s.PinnedDevices()[0])
	return host
}

// filesOf returns the attempt whose files a copy of a job transfers: the last one whose program has started,
// or else the present one. Its host is "" if there is none.
func (v *View) filesOf(j *model.Job) model.Run {
	if v.meta.Feature < command.LevelResults || j.State == model.JobRunning || j.Phase().Step == model.StepAwaitingFiles {
		return j.AsRun()
	}
	if run := j.WorkState().Run; !run.IsZero() {
		return run
	}
	if j.Host != "" || len(j.Earlier) == 0 {
		return j.AsRun()
	}
	devices := j.Earlier[len(j.Earlier)-1].Devices // it has no directory of its own, or has never started
	host, _ := model.SplitDeviceID(firstOf(devices))
	return model.Run{Host: host, Devices: devices}
}

// checkCopies rejects copies above the limit of their hosts.
func (t *txn) checkCopies(rows []model.Job) outcome {
	submitters := map[string][]string{} // of the copies, by host; never iterated
	for i := range rows {
		if rows[i].Kind != model.KindCopy {
			continue
		}
		host := t.hostOfCopy(&rows[i].JobSpec)
		if submitters[host] == nil {
			for _, j := range t.copiesOn(host) {
				submitters[host] = append(submitters[host], j.Submitter)
			}
		}
		if t.meta.Feature >= levelFair {
			if a := admitCopy(host, rows[i].Submitter, submitters[host]); a.Code != command.OK {
				return a
			}
		} else if len(submitters[host]) >= maxCopies {
			return reject(command.CopiesFull, "host %s already has %d copies, which is the limit; try again when some have ended", host, maxCopies)
		}
		submitters[host] = append(submitters[host], rows[i].Submitter)
	}
	return outcome{}
}

// placeCopy places a checked copy under a lease without devices. One of a job runs as the user of that
// job, in its working directory.
func (t *txn) placeCopy(row model.Job) {
	t.meta.LastLease++
	l := model.Lease{
		Number: t.meta.LastLease, Jobs: []uint64{row.Number}, Kind: row.Kind, Holder: row.Submitter, Note: row.Note,
		Host: t.hostOfCopy(&row.JobSpec), AcquiredAtMS: t.NowMS(), AcquiredUptimeMS: t.UptimeMS(), Term: t.meta.Term,
	}
	row.ConfinedBy = t.confinedBy(&row, l.Host)
	if of := t.jobs.get(row.Of); of != nil {
		row.Pinned = strings.Join(t.filesOf(of).Devices, ",")
		row.Cwd, row.ClientCwd, row.Files = of.Cwd, of.ClientCwd, of.HasDirectory()
		if of.HeldAfter != 0 { // the directory is that of the failed job
			row.Of = of.HeldAfter
		}
		if startsInImage(of) {
			row.Cwd = ""
		}
		if of.AwaitsFiles() && of.State == model.JobAssigned {
			row.Cwd = "" // that of the job may not exist yet
			job := *of
			job.FilesHost, job.StartByMS = of.Host, 0 // the deadline was for the queue
			t.putJob(job)
		}
	}
	t.leases.put(l)
	t.assign(row, &l)
}

// filesReady records that the files of a job are complete, so that the leader orders its start. A
// repetition has no effect.
func (t *txn) filesReady(b *command.FilesReady) outcome {
	j, a := t.owned(b.Job, b.By, b.Identity, b.Admin)
	switch {
	case j == nil:
		return a
	case j.State.Terminal():
		return reject(command.NoFiles, "job %s has already ended (%s); submit it again", j.ID(), j.State)
	case !j.Files:
		return reject(command.NoFiles, "job %s does not wait for files; submit it with files to copy some before its start", j.ID())
	case j.FilesHost == "":
		return reject(command.NoFiles, "no files were copied for job %s since it has its host; copy them first", j.ID())
	case !j.FilesReady:
		row := *j
		row.FilesReady = true
		t.putJob(row)
		t.emit(command.Event{Kind: command.EventFilesReady, Job: j.Number, Lease: j.Lease, Host: j.Host})
	}
	return outcome{jobs: []uint64{j.Number}}
}

// filesLost is added to the reason of a job that cannot start on another host.
const filesLost = "; its files were there, submit it again"

// endWithFiles ends the queued jobs whose files are on a host that is lost. They are pinned to its
// devices, or limited to the host by their selector, see stayOnHost.
func (t *txn) endWithFiles(host string, e ending) {
	e.reason += filesLost
	var queued []uint64
	for _, d := range t.DevicesOn(host) {
		for _, j := range t.pinnedTo(d.ID) {
			queued = append(queued, j.Number)
		}
	}
	limit := onlyHost(host)
	t.bySelector.tree.Ascend(namedKey{limit, firstOrder}, func(k namedKey) bool {
		if strings.HasPrefix(k.name, limit) {
			queued = append(queued, k.Number)
			return true
		}
		return false
	})
	for _, number := range queued {
		if j := t.mustJob(number); j.FilesHost == host && j.State == model.JobQueued {
			t.endJob(j, e)
		}
	}
}

// stayOnHost lets a job return only to devices of the host that has its files.
func (t *txn) stayOnHost(row *model.Job) {
	limit := onlyHost(row.FilesHost)
	if row.Pinned != "" || strings.HasPrefix(row.Selector, limit) {
		return
	}
	here := limit + row.Selector
	d := t.devices.get(row.Devices[0])
	if _, err := selector.Parse(here); err == nil && d != nil {
		if label, _ := d.Label(model.HostLabel); label == row.FilesHost {
			row.Selector = here
			return
		}
	}
	row.Pinned, row.Selector = strings.Join(row.Devices, ","), "" // the agent is of an older build
}

// onlyHost returns the start of a selector that matches only devices of a host.
func onlyHost(host string) string { return model.HostLabel + "=" + host + "," }

// copiesOn returns the active copies on a host, by number.
func (v *View) copiesOn(host string) []*model.Job { return v.jobsNamed(&v.copies, host) }
