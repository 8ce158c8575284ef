package fsm

import (
	"iter"

	"rcd/fsm/command"
)

// The log is compacted after a few thousand entries. So from levelAudit on, the lease table keeps the
// changes of tokens, settings, quotas, groups and controllers.
const (
	levelAudit      = 4
	auditDays       = 90
	maxAuditRecords = 10_000
)

// AuditRecord is an accepted change of tokens, settings, quotas, groups or controllers.
type AuditRecord struct {
	Number uint64 `cbor:"375,keyasint"` // increases with each record
	// Index is that of the log entry; 0: the entry was in the log of a lost cluster.
	Index    uint64 `cbor:"376,keyasint"`
	Position int    `cbor:"377,keyasint"` // of the command in its entry
	AtMS     int64  `cbor:"378,keyasint"` // cluster time
	UptimeMS int64  `cbor:"379,keyasint"`
	// Command is the encoded command with its caller and its request ID, and without any hash of a secret.
	Command []byte `cbor:"380,keyasint"`
}

// AuditRecords yields the records, oldest first.
func (v *View) AuditRecords() iter.Seq2[uint64, *AuditRecord] { return v.audit.scan }

// dispatchAndRecord runs a command, and adds its record if it is accepted.
func (t *txn) dispatchAndRecord(c command.Command) outcome {
	body := t.auditedBody(c)
	result := t.dispatch(c)
	if result.Code == command.OK {
		t.reserveName(c.Caller.Name) // it may have no token
	}
	if body == nil || result.Code != command.OK {
		return result
	}
	// The scope and the digest of a request follow from secrets.
	data, err := command.Command{Request: command.Request{ID: c.Request.ID}, Caller: c.Caller, Body: body}.Encode()
	assert(err == nil, "an accepted command cannot be encoded")
	t.appendAudit(AuditRecord{Index: t.atIndex, Position: t.position, AtMS: t.NowMS(), UptimeMS: t.UptimeMS(), Command: data})
	return result
}

// auditedBody returns what the record of a command contains, or nil if it gets none. Call it before the command runs.
func (v *View) auditedBody(c command.Command) any {
	if v.meta.Feature < levelAudit {
		return nil
	}
	// The leader records controllers by itself, so these two need no caller.
	switch b := c.Body.(type) {
	case *command.MemberPut:
		if old := v.members.get(b.ID); old != nil && old.Incarnation == b.Incarnation {
			return nil // an upgrade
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
			return nil // for the same reason
		}
		return &command.SignIn{Name: b.Name, Issuer: b.Issuer}
	case *command.IssuerSet, *command.IssuerRemove, *command.PersonSet:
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

// mergeAudit appends the records of this cluster to those of a lost one, whose table has replaced own. The uptime
// has advanced by passedMS.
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
