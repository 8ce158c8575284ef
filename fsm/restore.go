package fsm

import (
	"bytes"
	"io"
	"math"

	"rcd/fsm/command"
	"rcd/model"
)

// Limits of an uploaded backup. An entry with a part is as large as one with a large job.
const (
	MaxBackupPart  = 256 << 10 // bytes
	maxBackupParts = 4096
	// maxUploadAgeMS is when an upload without further parts is deleted.
	maxUploadAgeMS = 10 * minuteMS
)

const uploadIncomplete = "the upload of the backup was interrupted, or another one has replaced it; run rc raft snapshot restore again"

// backupPart stores a part of a backup. The parts are in the lease table, so that every controller
// restores the backup at the same entry.
func (t *txn) backupPart(b *command.BackupPart) outcome {
	first := t.parts.get(0)
	switch {
	case b.Upload == "" || len(b.Upload) > maxName || len(b.Data) == 0 || len(b.Data) > MaxBackupPart || b.Number >= maxBackupParts:
		return reject(command.BadRequest, "a backup has at most %d parts of 1 to %d bytes, and an ID of 1 to %d bytes", maxBackupParts, MaxBackupPart, maxName)
	case b.Number == 0:
		t.dropParts()
	case first == nil || first.Upload != b.Upload || int(b.Number) != t.parts.len():
		return reject(command.RestoreRefused, uploadIncomplete)
	}
	t.parts.put(model.BackupPart{Number: uint64(b.Number), Upload: b.Upload, Data: b.Data, UptimeMS: t.UptimeMS()})
	return outcome{}
}

func (t *txn) dropParts() {
	for _, p := range t.parts.all() {
		t.parts.remove(p.Number)
	}
}

// uploadStale reports whether the client has stopped to upload a backup.
func (v *View) uploadStale() bool {
	last := v.parts.get(uint64(v.parts.len()) - 1)
	return last != nil && v.UptimeMS()-last.UptimeMS >= maxUploadAgeMS
}

// backupRestore restores the uploaded backup.
func (t *txn) backupRestore(b *command.BackupRestore) outcome {
	parts := t.parts.all()
	if len(parts) == 0 || len(parts) != int(b.Parts) || parts[0].Upload != b.Upload {
		return reject(command.RestoreRefused, uploadIncomplete)
	}
	data := make([]io.Reader, len(parts))
	for i, p := range parts {
		data[i] = bytes.NewReader(p.Data)
	}
	backup, _, err := readSnapshot(io.MultiReader(data...), math.MaxUint32)
	switch {
	case err != nil:
		return reject(command.BadRequest, "the backup cannot be read: %v; use another one", err)
	case backup.meta.Feature > t.meta.Feature:
		return reject(command.RestoreRefused, "the backup needs feature level %d, and the cluster uses %d; upgrade all controllers first", backup.meta.Feature, t.meta.Feature)
	case b.Lost != "" && (t.meta.LastJob > 0 || t.agents.len() > 0):
		return reject(command.RestoreRefused, "the backup is of another cluster, and this one already has hosts or jobs; restore it into a new cluster")
	}
	t.dropParts()
	t.beginPrivateOutput(&backup.settings, backup.meta.Feature)
	if b.Lost == "" {
		t.restoreDeleted(backup)
		return outcome{}
	}
	t.restoreLost(backup, b)
	return outcome{}
}

// restoreDeleted restores the settings, quotas, groups and deleted history of this cluster. The rest of
// the current lease table is newer than the backup, and describes what hosts, jobs and tokens really
// are: a revoked token stays revoked, a job that has ended does not run again, and a job that was
// submitted since continues.
func (t *txn) restoreDeleted(backup *View) {
	settings := backup.settings
	settings.MassPermit = t.settings.MassPermit // valid once, for the hosts that are silent now
	t.setSettings(settings)
	for _, q := range t.Quotas() {
		t.quotas.remove(q.User)
	}
	for _, q := range backup.Quotas() {
		t.quotas.put(*q)
	}
	t.changeGroups(func() {
		present := t.Groups()
		for _, g := range t.Groups() {
			t.groups.remove(g.Name)
		}
		for _, g := range backup.Groups() {
			row := *g
			row.SignedIn = nil // the issuer's last word counts
			for _, now := range present {
				if now.Issuer == g.Issuer && now.Claim == g.Claim && now.Name == g.Name {
					row.SignedIn = now.SignedIn
				}
			}
			t.groups.put(row)
		}
	})
	for _, j := range backup.jobs.scan {
		if j.State.Terminal() && t.jobs.get(j.Number) == nil && j.Number <= t.meta.LastJob && j.Lease <= t.meta.LastLease && !t.hidesSuccess(backup, j) {
			row := *j
			row.EndUptimeMS = min(row.EndUptimeMS, t.UptimeMS())
			t.restoreMember(backup, &row)
			t.restoreWork(&row)
			t.putJob(row)
		}
	}
	t.sched = newScheduler(t.View) // the quotas have changed
	t.meta.Generation = max(t.meta.Generation, backup.meta.Generation) + 1
	t.emit(command.Event{Kind: command.EventGeneration, Reason: "a backup was restored"})
}

// restoreLost replaces this table, which has no hosts and jobs, by that of a lost cluster. The
// controllers and the tokens of this cluster stay valid, except for sign-ins and revoked names.
func (t *txn) restoreLost(backup *View, b *command.BackupRestore) {
	now := *t.View
	meta := now.meta
	meta.Generation, meta.Cluster, meta.LostJob = max(meta.Generation, backup.meta.Generation), b.Lost, backup.meta.LostJob
	meta.LastJob, meta.LastLease, meta.LastToken = backup.meta.LastJob, backup.meta.LastLease, max(meta.LastToken, backup.meta.LastToken)
	// Lifetimes include the time since the backup.
	meta.Uptime = max(meta.Uptime, later(backup.meta.Uptime, uint64(max(0, meta.Now-backup.meta.Now))))
	meta.Now, meta.EpochUptime = max(meta.Now, backup.meta.Now), meta.Uptime
	meta.RestoreGates, meta.Gaps, meta.SetBackMS = backup.meta.RestoreGates, backup.meta.Gaps, backup.meta.SetBackMS
	meta.WithheldTerm, meta.WithheldUptime, meta.WithheldLast = 0, 0, 0
	passedMS := (meta.Uptime - now.meta.Uptime) / nsPerMS

	*t.View = *backup
	t.meta, t.index, t.members, t.webhooks, t.parts = meta, now.index, now.members, now.webhooks, now.parts
	t.problems = now.problems
	for _, row := range now.Tokens() {
		if row.Issuer != "" {
			continue // the backup may bind its name to another person
		}
		if row.Role.IsUser() && t.revokedNameLike(row.Name) != "" {
			continue // nobody has confirmed that this is the user whom the lost cluster revoked
		}
		t.reserveName(row.Name)
		t.meta.LastToken++ // the backup has another token with the same number
		own := *row
		own.Number, own.CreatedUptimeMS = t.meta.LastToken, own.CreatedUptimeMS+passedMS
		if own.ExpiryUptimeMS != 0 {
			own.ExpiryUptimeMS += passedMS
		}
		t.tokens.put(own)
	}
	for _, p := range now.people.scan {
		if t.reserveName(p.Name); p.Blocked {
			t.block(p.Name)
		} else if restored := t.Person(p.Name); restored != nil && signInHistory(p).EverRevoked {
			t.revokeSignIns(*restored)
		}
	}
	var revoked []string
	for name := range now.revoked.scan {
		revoked = append(revoked, name)
	}
	t.recordRevokedNames(revoked...)
	t.addGap(backup.NowMS())
	t.mergeAudit(&now, passedMS)
	t.dropClaims()
	t.dropUnplaced(b.Queue)
	t.reviewTurns()
	t.beginCapacity(backup.meta.Feature)
	if t.meta.Feature >= levelLost {
		t.forgetTerms()
	}
	t.sched = newScheduler(t.View)
	t.beginQueueKeys(backup.meta.Feature)
	t.reviewAllRetained()
	t.replaceLost(0, "a backup of cluster "+b.Lost+" was restored")
}

// dropUnplaced deletes the jobs that may have run since the backup: it would be wrong to run them again.
// The clients of the copies are gone.
func (t *txn) dropUnplaced(keepQueue bool) {
	for _, j := range t.jobs.all() {
		switch {
		case j.State == model.JobQueued && !keepQueue:
		case j.State.Active() && j.Kind == model.KindCopy:
			t.leases.remove(j.Lease)
		default:
			continue
		}
		t.deleteJob(j.Number)
	}
}

// forgetTerms removes the terms of a lost cluster from its placements. This cluster can reach the same
// term. Its leader would then return a job to the queue as never ordered, although it runs.
func (t *txn) forgetTerms() {
	for _, l := range t.leases.all() {
		row := *l
		row.Term = 0
		t.leases.put(row)
		for _, number := range l.Jobs {
			j := *t.mustJob(number)
			j.PlacedTerm = 0
			t.putJob(j)
		}
	}
}
