package api

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/internal/ident"
	"rcd/internal/text/oldtext"
	"rcd/model"
	"rcd/wire"
)

// wireTime returns a time in the form of the API: UTC, whole seconds.
func wireTime(ms int64) time.Time { return time.UnixMilli(ms).UTC().Truncate(time.Second) }

func optionalTime(ms int64) *time.Time {
	if ms == 0 {
		return nil
	}
	t := wireTime(ms)
	return &t
}

func optionalCode(code *int32) *int {
	if code == nil {
		return nil
	}
	n := int(*code)
	return &n
}

// inheritsLimit reports whether a job has a time limit that its submitter did not state.
func inheritsLimit(j *model.Job) bool { return j.MaxRuntimeS != 0 && !j.RuntimeRequested }

func workerID(host string) string {
	if host == "" {
		return ""
	}
	return ident.WorkerID(host)
}

// wireJob returns the public form of a job for a caller. Environment values and setup scripts often
// contain secrets, so only callers with the token of the submitter receive them.
func wireJob(who auth.Identity, j *model.Job) wire.Job {
	out := wire.Job{
		ID:                 j.ID(),
		Selector:           model.WithoutProtocol(j.Selector),
		Kind:               j.Kind.String(),
		Command:            j.Command,
		Cwd:                j.Cwd,
		Submitter:          j.Submitter,
		IdempotencyKey:     j.ClientKey,
		Priority:           int(j.Priority),
		MaxRuntimeSeconds:  j.MaxRuntimeS,
		IdleTimeoutSeconds: j.IdleTimeoutS,
		QueuedAt:           optionalTime(j.QueuedAtMS),
		State:              j.State.String(),
		DeviceID:           j.Device(),
		WorkerID:           workerID(j.Host),
		ExitCode:           optionalCode(j.ExitCode),
		KillReason:         j.EndReason,
		Reason:             j.Note,
		Stdio:              j.Stdio.String(),
		Interactive:        j.Screen != "",
		SubmittedAt:        wireTime(j.SubmittedAtMS),
		StartedAt:          optionalTime(j.StartedAtMS),
		FinishedAt:         optionalTime(j.FinishedAtMS),
		LateExitCode:       optionalCode(j.LateExitCode),
		ProgramMissing:     j.ProgramMissing,
		Setup:              shownSetup(j.Setup, j.OwnedBy(who.Scope, "")),
		Rebuild:            j.Rebuild,
		SetupFailed:        j.SetupFailed,
		SessionSeconds:     j.SessionS,
		SessionSilent:      j.SessionSilent,
		Retries:            int(j.Retries),
		Requeue:            j.Requeue,
		Preemptible:        j.Preemptible,
		KeepSeconds:        j.KeepS,
		Requeues:           int(j.Requeues),
		Preemptions:        int(j.Preemptions),
		Claim:              j.Claim,
		Files:              j.Files,
		Bundle:             (*wire.Bundle)(j.Bundle),
		Directory:          j.Directory,
		Image:              j.Image,
		Mounts:             j.Mounts,
		Entrypoint:         j.EntrypointOption(),
		Pull:               string(j.Pull),
		NoGPU:              j.NoGPU,
		MemoryBytes:        j.MemoryBytes,
		VRAMBytes:          j.VRAMBytes,
		CPUs:               int(j.CPUs),
		Notify:             j.Notify,
		Name:               j.Name,
		Service:            serviceOf(j),
	}
	out.After, out.AfterAny = model.DependencyIDs(j.After)
	out.Gates = wireGates(j.Gates)
	addKept(&out, j)
	if !j.InArray() {
		out.Repeats = j.Repeats.ID()
	}
	addRefusals(&out, j)
	addResults(&out, who, j)
	if j.KeptBy != 0 {
		out.KeptBy = model.JobID(j.KeptBy)
	}
	if j.HeldAfter != 0 {
		out.HeldAfter = model.JobID(j.HeldAfter)
	}
	if j.UsedImage != nil {
		out.ImageDigest = j.UsedImage.Digest
	}
	if j.Count > 1 {
		out.Count = int(j.Count)
	}
	if j.Hosts > 1 {
		out.Hosts, out.Rank, out.AfterOtherRank = int(j.Hosts), int(j.Rank), j.AfterOtherRank()
	}
	addEnv(&out, who, j, &j.JobSpec)
	if j.InArray() {
		addArray(&out, who, j)
	}
	if j.SessionQueue && j.State != model.JobQueued && !j.AwaitsFiles() {
		out.SessionSeconds = 0 // it applied only to the queue
	}
	if j.Idle != nil {
		out.Idle = &wire.Idle{Since: wireTime(j.Idle.SinceMS), EndsAt: wireTime(j.Idle.EndMS)}
	}
	for _, a := range j.Earlier {
		out.EarlierAttempts = append(out.EarlierAttempts, wire.Attempt{
			Number: int(a.Number), DeviceID: strings.Join(a.Devices, ","), FinishedAt: wireTime(a.FinishedAtMS),
			Code: a.End.String(), Message: oldtext.Reword(a.EndText()), Origin: a.Origin.String(), StartedAt: optionalTime(a.StartedAtMS),
			Refused: a.Refused,
		})
	}
	if j.Hold != 0 {
		out.Hold = model.JobID(j.Hold)
	}
	if j.Kind == model.KindCopy && j.Of != 0 {
		out.Job = model.JobID(j.Of)
	}
	if out.Command == nil {
		out.Command = []string{}
	}
	if out.DeviceID == "" && len(j.Devices) == 0 {
		out.DeviceID = j.Pinned
	}
	if len(j.Devices) > 1 {
		out.Devices = j.Devices
	}
	if j.Lease != 0 {
		out.Lease = model.LeaseID(j.Lease)
	}
	if !j.State.Terminal() {
		return out
	}
	out.Code, out.Message, out.Background = j.EndCode().String(), oldtext.Reword(j.EndText()), j.Background
	out.CutShort = j.CutShort
	if j.Signal != 0 {
		out.Signal = model.SignalName(j.Signal)
	}
	if out.StartedAt == nil && j.ExitCode != nil {
		// The job was sent to its host, where it could not start. In the ancestor, this field
		// contains the time when the job was sent.
		out.StartedAt = out.FinishedAt
	}
	out.Output, out.Used = j.Output.String(), wire.UsedOf(j.Used)
	if j.OutputKnown {
		length := j.OutputLength
		out.OutputBytes = &length
	}
	if j.State != model.JobSucceeded {
		out.Origin = j.Origin.String()
	}
	return out
}

func wireJobs(who auth.Identity, rows []*model.Job) []wire.Job {
	out := make([]wire.Job, 0, len(rows))
	for _, row := range rows {
		out = append(out, wireJob(who, row))
	}
	return out
}

// seconds returns the time since t, in whole seconds.
func (v *view) seconds(t time.Time) int64 { return int64(v.now.Sub(t) / time.Second) }

func (v *view) secondsSinceMS(ms int64) int64 { return v.seconds(time.UnixMilli(ms)) }

// wireLabels returns the labels of both sources, sorted by key and source.
func wireLabels(d *model.Device) []wire.Label {
	labels := make([]wire.Label, 0, len(d.Declared)+len(d.Detected))
	add := func(from []model.Label, source model.Source) {
		for _, l := range from {
			labels = append(labels, wire.Label{Key: l.Key, Value: l.Value, Source: source.String(), UpdatedAt: wireTime(l.UpdatedAtMS)})
		}
	}
	add(d.Declared, model.Declared)
	add(d.Detected, model.Detected)
	slices.SortFunc(labels, func(a, b wire.Label) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Source, b.Source))
	})
	return labels
}

// deviceSummary returns the availability of a device and the fields that it follows from. These are cheap, even
// for all devices. foreign: the host does not admit the caller.
func (v *view) deviceSummary(d *model.Device, foreign bool) wire.DeviceView {
	out := wire.DeviceView{
		Device:      wire.Device{ID: d.ID, Host: d.Host, Name: d.Name, State: d.State.String()},
		NotDeclared: d.Absent,
		Drain:       wireDrain(d.Drain),
		ReservedFor: v.reservedFor(d),
		AwaitsRanks: d.HandOverAtMS != 0,
		UsedOutside: usedOutside(d),
		Full:        v.IsFull(d),
		Foreign:     foreign,
		Display:     d.Display,
		BlockedBy:   d.BlockedBy,
	}
	if d.ClaimedBy != 0 {
		out.ClaimedFor = model.JobID(d.ClaimedBy)
	}
	if d.IsPart() {
		out.PartOf, _ = model.GPUOf(d.ID)
	}
	out.Availability = wire.AvailabilityOf(&out)
	return out
}

// anyViewer is a caller for whom no host is foreign.
var anyViewer = auth.Identity{Role: model.RoleViewer}

// deviceView returns the public form of a device for a caller.
func (v *view) deviceView(d *model.Device, who auth.Identity) wire.DeviceView {
	contact, known := v.lastContactOf(d.Host)
	out := v.deviceSummary(d, v.isForeign(d.Host, who))
	out.Device.WorkerID, out.Device.Labels = workerID(d.Host), wireLabels(d)
	out.Device.LastHeartbeatAt, out.HeartbeatAgeSeconds = contact.UTC().Truncate(time.Second), v.seconds(contact)
	out.LastContactUnknown = !known
	out.Suspect, out.Group = fsm.SuspectCause(d.Suspect), v.groupName(d.Host)
	out.Drain = v.drainOf(d.Host, d.Drain)
	if d.State == model.DeviceUnhealthy {
		out.QuarantineCategory = d.Reason.String()
		out.QuarantineReason = cmp.Or(d.Detail, out.QuarantineCategory)
		out.QuarantineCause = quarantineCause(d)
		out.ReturnsByItself = v.returnsByItself(d)
	}
	if labels := out.Device.Labels; len(labels) > 0 {
		oldest := slices.MinFunc(labels, func(a, b wire.Label) int { return a.UpdatedAt.Compare(b.UpdatedAt) })
		age := v.seconds(oldest.UpdatedAt)
		out.OldestLabelAgeSeconds = &age
	}
	lease := v.Lease(d.Lease)
	if lease == nil {
		return out
	}
	out.Holder, out.Kind, out.Reason = lease.Holder, lease.Kind.String(), lease.Note
	out.ElapsedSeconds = v.secondsSinceMS(lease.AcquiredAtMS)
	if len(lease.Jobs) > 0 {
		out.JobID = model.JobID(lease.Jobs[0])
	}
	if job := v.holderOf(lease); job != nil {
		out.JobID, out.Command = job.ID(), job.ExpandedCommand()
		out.Preemptible, out.Preemption = job.Preemptible, v.preemption(job)
	}
	return out
}

// returnsByItself reports whether a check of its host can end the quarantine of a device.
func (v *view) returnsByItself(d *model.Device) bool {
	agent := v.Agent(d.Host)
	return d.AwaitsChecks() && !d.Absent && agent != nil && !agent.ManualClear
}

// usedOutside returns the process that uses a device without a lease, or "".
func usedOutside(d *model.Device) string {
	process, _ := d.Label(model.UsedOutsideLabel)
	if process == "" && d.Full() {
		process, _ = d.Label(model.FullLabel)
	}
	return process
}

// holderOf returns the job that holds a lease, if it is known. A hold may have ended while jobs
// inside it are still being stopped; it remains the holder until they have ended.
func (v *view) holderOf(lease *model.Lease) *model.Job {
	if len(lease.Jobs) == 0 {
		return nil
	}
	job := v.Job(lease.Jobs[0])
	if job != nil && job.Hold != 0 {
		return cmp.Or(v.Job(job.Hold), job)
	}
	return job
}

func wireDrain(d *model.Drain) *wire.Drain {
	if d == nil {
		return nil
	}
	return &wire.Drain{Since: wireTime(d.SinceMS), By: d.By, Reason: d.Reason, Deadline: optionalTime(d.DeadlineMS)}
}

func (v *view) deviceViews(devices []*model.Device) []wire.DeviceView {
	out := []wire.DeviceView{}
	for _, d := range devices {
		out = append(out, v.deviceView(d, anyViewer))
	}
	return out
}

// reservedFor returns the ID of the job whose reservation of a device is shown, or "".
func (v *view) reservedFor(d *model.Device) (id string) {
	if r := v.Reservation(); r != nil && !r.Tentative && slices.Contains(r.Devices, d.ID) {
		id = model.JobID(r.Job)
	}
	for _, r := range v.FurtherReservations() {
		if slices.Contains(r.Devices, d.ID) {
			id = model.JobID(r.Job)
		}
	}
	return id
}
