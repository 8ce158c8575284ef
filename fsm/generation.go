package fsm

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

// After the loss of a lease table, or of its last entries, it is unknown which numbers it has issued. So
// the next generation begins with numbers that follow from the time. A table issues less than
// idsPerSecond jobs, leases and tokens in a second on average, so its numbers are below those that begin
// at any later time, also if the same backup is restored twice.
const (
	idsPerSecond = 1000
	// firstSecond is 2026-01-01. There were no clusters before.
	firstSecond = 1_767_225_600
	// clockSkip is the number of skipped IDs if the clock of the cluster is wrong.
	clockSkip = 1_000_000
	// replacedWithin is how far a generation can be ahead of the time at which it began: a second for each
	// earlier one of the controller.
	replacedWithin = time.Minute
)

// replaceLost begins the generation after the loss of a lease table. The hosts register again and
// report their jobs, because the table may have old information about them. The generation is above
// least.
func (t *txn) replaceLost(least uint64, reason string) {
	now := uint64(max(0, t.NowMS()/secondMS-firstSecond))
	t.meta.Generation = max(t.meta.Generation, least, now+least) + 1
	used := max(t.meta.LastJob, t.meta.LastLease, t.meta.LastToken)
	next := t.meta.Generation * idsPerSecond
	if next <= used {
		next = used + clockSkip
	}
	t.meta.LastJob, t.meta.LastLease, t.meta.LastToken, t.meta.LostJob = next, next, next, next
	for _, a := range t.Agents() {
		row := *a
		row.Instance, row.Silent, row.SilentRack = "", true, ""
		row.RegisteredUptime, row.ContactUptimeMS = t.UptimeMS(), t.UptimeMS()
		t.agents.put(row)
		for _, d := range t.DevicesOn(a.Host) {
			row := *d
			updateState(t, &row)
			t.putDevice(row)
			t.assumeTyped(d.Lease)
		}
	}
	t.restoreServices()
	t.markRestored()
	t.emit(command.Event{Kind: command.EventGeneration, Reason: reason})
}

// assumeTyped makes the output of the interactive jobs of a lease private, because the lost table may have done so.
func (t *txn) assumeTyped(lease uint64) {
	l := t.leases.get(lease)
	if l == nil {
		return
	}
	for _, number := range l.Jobs {
		if row := *t.mustJob(number); row.Screen != "" && !row.Typed {
			row.Typed = true
			t.putJob(row)
		}
	}
}

// ReplacedAt returns when this lease table replaced a lost one, in cluster time, or the zero time. Its
// generation is the time in seconds.
func (v *View) ReplacedAt() time.Time {
	at := time.Unix(firstSecond+int64(v.meta.Generation), 0)
	if v.meta.LostJob == 0 || at.UnixMilli() > v.NowMS()+replacedWithin.Milliseconds() {
		return time.Time{}
	}
	return at
}

// placedByLost reports whether a host can have the job from a lost lease table: this one does not have
// it, or has it in the queue. The jobs of several hosts in the queue start again, because some of them
// may be missing. If this table has the lease, the job runs inside its first job.
func (t *txn) placedByLost(ref model.JobRef) bool {
	if ref.Job == 0 || ref.Job > t.meta.LostJob || ref.Lease == 0 || ref.Lease > t.meta.LostJob {
		return false
	}
	j := t.jobs.get(ref.Job)
	if l := t.leases.get(ref.Lease); l != nil {
		first := t.mustJob(l.Jobs[0])
		return j == nil && first.Hold == 0 && first.Number < ref.Job && !first.KillRequested && first.Kind != model.KindCopy
	}
	return j == nil || j.State == model.JobQueued && j.Hosts <= 1
}

// overtaken reports whether a host runs a later job on a device of a lease, which a lost lease table has
// placed there.
func (t *txn) overtaken(b *command.AgentRegister, l *model.Lease) bool {
	collides := func(id string) bool {
		isPart := listsPart(b, strings.TrimPrefix(id, model.DeviceID(b.Host, "")))
		return slices.ContainsFunc(l.Devices, func(leased string) bool {
			return leased == id || (isPart || t.mustDevice(leased).IsPart()) && namesOverlap(leased, id)
		})
	}
	return slices.ContainsFunc(b.Jobs, func(ref model.JobRef) bool {
		return ref.Lease > l.Number && t.placedByLost(ref) && slices.ContainsFunc(begunDevices(b, ref.Lease), collides)
	})
}

// begunDevices returns the IDs of the devices on which a lease is the last that has begun, sorted.
func begunDevices(b *command.AgentRegister, lease uint64) (ids []string) {
	for i := range b.Devices {
		if b.Devices[i].Begun == lease {
			ids = append(ids, model.DeviceID(b.Host, b.Devices[i].Name))
		}
	}
	slices.Sort(ids)
	return ids
}

// adopt gives leases to the jobs that a host has from a lost lease table. So they continue, and their
// devices stay busy. Copies have no devices and are not adopted.
func (t *txn) adopt(b *command.AgentRegister) {
	refs := slices.DeleteFunc(slices.Clone(b.Jobs), func(ref model.JobRef) bool { return !t.placedByLost(ref) })
	if t.meta.Feature >= levelLost {
		refs = lastAttempts(refs)
	}
	slices.SortFunc(refs, func(x, y model.JobRef) int { return cmp.Or(cmp.Compare(x.Lease, y.Lease), cmp.Compare(x.Job, y.Job)) })
	refs = slices.Compact(refs)
	for len(refs) > 0 {
		n := slices.IndexFunc(refs, func(ref model.JobRef) bool { return ref.Lease != refs[0].Lease })
		if n < 0 {
			n = len(refs)
		}
		devices := begunDevices(b, refs[0].Lease)
		if l := t.leases.get(refs[0].Lease); l != nil {
			if l.Host == b.Host {
				t.adoptInside(l, refs[:n])
			}
		} else if len(devices) > 0 {
			t.addSuperseded(b, refs[0].Lease)
			if !slices.ContainsFunc(devices, t.isOccupied) {
				t.adoptLease(b.Host, refs[:n], devices)
			}
		}
		refs = refs[n:]
	}
}

// addSuperseded adds absent rows for the GPUs and parts that started a lease before the number of
// parts changed.
func (t *txn) addSuperseded(b *command.AgentRegister, lease uint64) {
	for i := range b.Devices {
		if d := &b.Devices[i]; d.Begun == lease && t.deviceOf(b.Host, d.Name) == nil {
			t.markAbsent(t.mustDevice(t.declareDevice(b, d, leftovers{})))
		}
	}
}

// isOccupied reports whether a device, or one that overlaps it, has a lease.
func (t *txn) isOccupied(id string) bool {
	d := t.mustDevice(id)
	return d.Lease != 0 || t.blockerOf(d) != ""
}

// lastAttempts keeps the highest lease of each job. It changes refs.
func lastAttempts(refs []model.JobRef) []model.JobRef {
	slices.SortFunc(refs, func(x, y model.JobRef) int { return cmp.Or(cmp.Compare(x.Job, y.Job), cmp.Compare(y.Lease, x.Lease)) })
	return slices.CompactFunc(refs, func(x, y model.JobRef) bool { return x.Job == y.Job })
}

// adoptInside adds the jobs that a lost lease table has started inside a hold or a job of this one.
func (t *txn) adoptInside(l *model.Lease, refs []model.JobRef) {
	t.begin(l)
	row := *t.mustLease(l.Number)
	first := t.mustJob(row.Jobs[0])
	row.Jobs = slices.Clone(row.Jobs)
	for _, ref := range refs[:max(0, min(len(refs), 1+maxInside-len(row.Jobs)))] {
		t.putJob(model.Job{
			Number: ref.Job, Identity: first.Identity, State: model.JobRunning,
			JobSpec:       model.JobSpec{Hold: first.Number, Submitter: first.Submitter, Pinned: strings.Join(first.Devices, ","), Note: lostSubmission},
			SubmittedAtMS: t.NowMS(), QueuedAtMS: t.NowMS(), QueuedUptimeMS: t.UptimeMS(),
			StartedAtMS: t.NowMS(), StartUptimeMS: max(t.UptimeMS(), 1),
			Devices: first.Devices, Host: row.Host, Lease: row.Number, PlacedTerm: t.meta.Term,
		})
		row.Jobs = append(row.Jobs, ref.Job)
		t.emit(command.Event{Kind: command.EventJobAdopted, Job: ref.Job, Lease: row.Number, Host: row.Host, Device: strings.Join(first.Devices, ",")})
	}
	slices.Sort(row.Jobs)
	t.leases.put(row)
}

// lostSubmission is the note of a job that only its host knows.
const lostSubmission = "its submission was lost with the lease table"

// submissionLost reports whether a job was adopted without its specification, so that it cannot start again.
func submissionLost(j *model.Job) bool { return j.Note == lostSubmission }

// UnknownSubmitter is the submitter of a job whose submission was lost.
const UnknownSubmitter = "unknown"

// adoptLease creates a lease and the missing rows of its jobs. The first job is the one that the others
// run inside.
func (t *txn) adoptLease(host string, refs []model.JobRef, devices []string) {
	lease := model.Lease{
		Number: refs[0].Lease, Devices: devices, Host: host, Holder: UnknownSubmitter, Begun: true,
		AcquiredAtMS: t.NowMS(), AcquiredUptimeMS: t.UptimeMS(), Term: t.meta.Term,
	}
	var jobs []model.Job
	for _, ref := range refs {
		row := model.Job{
			Number: ref.Job, SubmittedAtMS: t.NowMS(), QueuedAtMS: t.NowMS(), QueuedUptimeMS: t.UptimeMS(),
			JobSpec: model.JobSpec{Pinned: strings.Join(devices, ","), Note: lostSubmission},
		}
		if known := t.jobs.get(ref.Job); known != nil {
			row = *known
			row.Gates &^= model.GateRestore
			row.Typed = row.Screen != "" // see assumeTyped
			lease.Holder = row.Submitter
		}
		if len(jobs) > 0 {
			row.Hold = jobs[0].Number
		}
		row.State, row.Devices, row.Host, row.Lease, row.PlacedTerm = model.JobRunning, devices, host, lease.Number, t.meta.Term
		row.StartedAtMS, row.StartUptimeMS = t.NowMS(), max(t.UptimeMS(), 1)
		if row.Files {
			row.FilesHost, row.FilesReady = host, true
		}
		t.adoptRun(&row)
		jobs, lease.Jobs = append(jobs, row), append(lease.Jobs, ref.Job)
	}
	lease.Kind, lease.Note, lease.Preemptible = jobs[0].Kind, jobs[0].Note, jobs[0].Preemptible
	lease.OnOwnHost = t.accessOf(&jobs[0], host) == model.AccessOwn
	jobs[0].OnOwnHost = lease.OnOwnHost
	t.leases.put(lease)
	t.use(&lease, 1)
	for _, id := range devices {
		d := *t.mustDevice(id)
		d.Lease, d.HighestLease = lease.Number, max(d.HighestLease, lease.Number)
		updateState(t, &d)
		t.putDevice(d)
	}
	for _, row := range jobs {
		row.Submitter = lease.Holder
		t.putJob(row)
		t.emit(command.Event{Kind: command.EventJobAdopted, Job: row.Number, Lease: lease.Number, Host: host, Device: strings.Join(devices, ",")})
	}
}
