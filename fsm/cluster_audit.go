package fsm

import (
	"iter"

	"rcd/fsm/command"
	"rcd/model"
)

// The Raft log is compacted after a few thousand entries, so it cannot serve as an audit trail.
// From levelAudit, the lease table records changes to tokens, settings, quotas, groups and
// controllers, and the volumes that administrators delete.
const (
	levelAudit      = 4
	auditDays       = 90
	maxAuditRecords = 10_000
)

// LevelClearings is the feature level from which a command.VolumeDelete without an account records the
// deletion of files in a volume. Older controllers would show it as the deletion of a whole volume.
const LevelClearings = 10

// AuditRecord is an accepted change of tokens, settings, quotas, groups or controllers, or an
// administrator's deletion of a volume.
type AuditRecord struct {
	Number uint64 `cbor:"375,keyasint"` // increases with each record
	// Index is the entry's Raft index, or 0 if the record was restored from a lost cluster.
	Index    uint64 `cbor:"376,keyasint"`
	Position int    `cbor:"377,keyasint"` // of the command in its entry
	AtMS     int64  `cbor:"378,keyasint"` // cluster time
	UptimeMS int64  `cbor:"379,keyasint"`
	// Command is the encoded command, including its caller and request ID but no secret hashes.
	Command []byte `cbor:"380,keyasint"`
}

// AuditRecords yields the records, oldest first.
func (v *View) AuditRecords() iter.Seq2[uint64, *AuditRecord] { return v.audit.scan }

// dispatchAndRecord runs a command, and adds an audit record if it is accepted and audited.
func (t *txn) dispatchAndRecord(c command.Command) outcome {
	body := t.auditedBody(c)
	result := t.dispatch(c)
	if result.Code == command.OK {
		t.reserveName(c.Caller.Name) // the caller may have no token
	}
	if body == nil || result.Code != command.OK {
		return result
	}
	// Omit the request's scope and digest, because they are derived from secrets.
	data, err := command.Command{Request: command.Request{ID: c.Request.ID}, Caller: c.Caller, Body: body}.Encode()
	assert(err == nil, "an accepted command cannot be encoded")
	t.appendAudit(AuditRecord{Index: t.atIndex, Position: t.position, AtMS: t.NowMS(), UptimeMS: t.UptimeMS(), Command: data})
	return result
}

// auditedBody returns the redacted command body to record, or nil if the command is not audited.
// Call it before the command runs, because it examines the previous state.
func (v *View) auditedBody(c command.Command) any {
	if v.meta.Feature < levelAudit {
		return nil
	}
	// The leader proposes membership changes itself, so they are audited even without a caller.
	switch b := c.Body.(type) {
	case *command.MemberPut:
		if old := v.members.get(b.ID); old != nil && old.Incarnation == b.Incarnation {
			return nil // an upgrade, not a membership change
		}
		return &command.MemberPut{ID: b.ID}
	case *command.MemberRemove:
		return b
	}
	if c.Caller == (command.Caller{}) {
		return nil
	}
	switch b := c.Body.(type) {
	case *command.TokenCreate:
		withoutHash := *b
		withoutHash.Hash = nil
		return &withoutHash
	case *command.TokenExchange:
		if v.Token(b.Hash) != nil {
			return nil // any user could displace all records by repeating an exchange
		}
		return &command.TokenExchange{}
	case *command.SignIn:
		if v.PersonWith(b.Subject) != nil {
			return nil // repeated sign-ins could also displace all records
		}
		return &command.SignIn{Name: b.Name, Issuer: b.Issuer}
	case *command.VolumeDelete:
		if c.Caller.Role != model.RoleAdmin {
			return nil // otherwise any user could flush the audit log by deleting their own volumes
		}
		if b.Account == "" && v.meta.Feature >= LevelClearings {
			return nil // one rc volume clear with thousands of paths could flush it too
		}
		return b
	case *command.IssuerSet, *command.IssuerRemove, *command.PersonSet, *command.LeaderTransfer:
		return b
	case *command.TokenRevoke, *command.ConfigSet, *command.QuotaSet, *command.GroupSet, *command.GroupRemove, *command.CARotate, *command.BackupRestore:
		return b
	}
	return nil
}

// appendAudit numbers a record and stores it.
func (t *txn) appendAudit(row AuditRecord) {
	last, _, _ := t.audit.tree.Max()
	row.Number = last + 1
	t.audit.put(row)
	t.pruneAudit()
}

// pruneAudit deletes the oldest records beyond the limits.
func (t *txn) pruneAudit() {
	for {
		number, _, ok := t.audit.tree.Min()
		if !ok {
			return
		}
		if t.audit.len() <= maxAuditRecords && t.UptimeMS()-t.audit.get(number).UptimeMS <= auditDays*dayMS {
			return
		}
		t.audit.remove(number)
	}
}

// mergeAudit combines audit records after a lost cluster's table has replaced own, this cluster's
// previous state. The records of own are appended, with their uptimes advanced by passedMS.
func (t *txn) mergeAudit(own *View, passedMS int64) {
	for _, row := range t.audit.all() {
		lost := *row
		lost.Index, lost.Position = 0, 0
		t.audit.put(lost)
	}
	for _, row := range own.audit.all() {
		later := *row
		later.UptimeMS += passedMS
		t.appendAudit(later)
	}
}
