package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// requested applies a command of a client. Its scope and its digest contain "hidden".
func (l *log) requested(id string, body any) command.Result {
	l.tb.Helper()
	data, err := command.Command{
		Request: command.Request{Scope: "hidden", ID: id, Digest: []byte("hidden")},
		Caller:  command.Caller{Name: "root", Role: model.RoleAdmin}, Body: body,
	}.Encode()
	if err != nil {
		l.tb.Fatal(err)
	}
	return l.apply(data)[0]
}

// wantAudit compares the kinds and the request IDs of the audit records.
func (l *log) wantAudit(want ...string) {
	l.tb.Helper()
	var got []string
	for _, row := range l.m.View().AuditRecords() {
		c, err := command.Decode(row.Command)
		if err != nil {
			l.tb.Fatal(err)
		}
		got = append(got, c.Kind.String()+" "+c.Request.ID)
	}
	if !slices.Equal(got, want) {
		l.tb.Errorf("the records are %q, want %q", got, want)
	}
}

func TestEachAcceptedChangeHasOneAuditRecordWithoutHashes(t *testing.T) {
	l := beganAt(t, levelAudit-1)
	l.requested("early", &command.QuotaSet{User: "bob", Devices: 1})
	l.raiseTo(featureLevel)
	code, token := secretHash("code"), secretHash("token")
	l.requested("create", &command.TokenCreate{Hash: code, Name: "ann", Role: model.RoleClient, Join: true})
	l.requested("join", &command.TokenExchange{Code: code, Hash: token})
	l.requested("join again", &command.TokenExchange{Code: code, Hash: token})
	l.requested("revoke", &command.TokenRevoke{Target: "ann"})
	l.requested("rejected", &command.TokenRevoke{Target: "ann"})
	for range 2 {
		l.requested("set", &command.ConfigSet{Settings: []command.Setting{{Name: "aging_ms", Value: 1}}})
	}
	l.requested("quota", &command.QuotaSet{User: "ann", Devices: 1})
	l.requested("other", &command.JobPrune{})
	l.ok(&command.MemberPut{ID: "c2", Incarnation: "a", Supports: featureLevel})
	l.ok(&command.MemberPut{ID: "c2", Incarnation: "a", Supports: featureLevel, Build: "newer"})
	l.requested("remove", &command.MemberRemove{ID: "c2"})
	l.requested("rotate", &command.CARotate{Pin: "cd34"})
	l.wantAudit("token.create create", "token.exchange join", "token.revoke revoke", "config.set set", "quota.set quota",
		"member.put ", "member.remove remove", "ca.rotate rotate")
	for _, row := range l.m.View().AuditRecords() {
		for _, secret := range [][]byte{code, token, []byte("hidden")} {
			if bytes.Contains(row.Command, secret) {
				t.Errorf("record %d contains %q", row.Number, secret)
			}
		}
	}
}

func TestAuditRecordsStayFor90DaysUpToTheirLimit(t *testing.T) {
	l := began(t)
	l.requested("old", &command.CARotate{})
	l.advanceMS(90 * dayMS)
	l.requested("new", &command.CARotate{})
	l.wantAudit("ca.rotate old", "ca.rotate new")
	l.advanceMS(1)
	l.ok(&command.JobPrune{})
	l.wantAudit("ca.rotate new")

	l.check = false
	var last []string
	for i := range maxAuditRecords {
		l.requested(fmt.Sprint(i), &command.CARotate{})
		last = append(last, fmt.Sprint("ca.rotate ", i))
	}
	l.wantAudit(last...)
}

func TestAuditRecordsSurviveRestores(t *testing.T) {
	l := began(t)
	l.requested("before", &command.QuotaSet{User: "ann", Devices: 1})
	backup := l.backup()
	l.requested("after", &command.QuotaSet{User: "ann", Devices: 2})
	restore := func(l *log, lost string) {
		l.ok(&command.BackupPart{Upload: "u", Data: backup})
		l.requested("restore", &command.BackupRestore{Upload: "u", Parts: 1, Lost: lost})
	}
	restore(l, "")
	l.wantAudit("quota.set before", "quota.set after", "backup.restore restore")

	next := newLog(t)
	next.stamp = l.stamp + 89*dayMS*nsPerMS
	next.begin(featureLevel)
	next.requested("own", &command.QuotaSet{User: "bob", Devices: 1})
	restore(next, "old")
	next.wantAudit("quota.set before", "quota.set own", "backup.restore restore")
	if rows := next.m.View().audit.all(); rows[0].Index != 0 || rows[1].Index == 0 {
		t.Errorf("the indexes are %d and %d, want 0 only for the lost cluster", rows[0].Index, rows[1].Index)
	}
	next.advanceMS(2 * dayMS)
	next.ok(&command.JobPrune{})
	next.wantAudit("quota.set own", "backup.restore restore")
}
