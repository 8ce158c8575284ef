package logtext

import (
	"fmt"
	"slices"
	"testing"

	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/model"
)

func TestTheTextOfACommandStaysShort(t *testing.T) {
	var records []*eventlog.Record
	for i := range 8 {
		records = append(records, &eventlog.Record{Kind: command.EventDeviceRetired, Device: fmt.Sprint("box:gpu", i)})
	}
	for i := range uint64(100) {
		records = append(records, &eventlog.Record{Kind: command.EventJobRequeued, Job: i + 1})
	}
	want := "box:gpu0-7 was removed; j-1 returned to the queue; j-2 returned to the queue; j-3 returned to the queue; and 97 more changes"
	if got := effectWords(command.KindDeviceRetire, records).String(); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// everyCommand returns a minimal command body for every command.Kind, in order.
func everyCommand() []any {
	return []any{
		&command.EpochBegin{}, &command.AgentRegister{}, &command.JobEnqueue{Jobs: []model.JobSpec{{}}}, &command.JobStart{}, &command.JobFinish{},
		&command.JobKill{}, &command.DeviceClear{}, &command.Sweep{}, &command.JobPrune{}, &command.ConfigSet{}, &command.LabelsReplace{},
		&command.SheetPut{}, &command.LeaseRelease{}, &command.LeaseExtend{}, &command.DeviceFault{}, &command.DeviceRetire{}, &command.Recover{},
		&command.FeatureRaise{}, &command.MemberPut{}, &command.MemberRemove{}, &command.Checkpoint{}, &command.HostDrain{}, &command.WebhooksSent{},
		&command.QuotaSet{}, &command.FilesReady{}, &command.JobRequeue{}, &command.JobChange{}, &command.TokenCreate{}, &command.TokenExchange{}, &command.TokenRevoke{}, &command.CARotate{},
		&command.BackupPart{}, &command.BackupRestore{}, &command.ResultsSave{}, &command.ResultsReport{},
		&command.ServiceSet{Spec: model.JobSpec{Serves: &model.Serves{}}}, &command.ServiceStart{}, &command.ServiceStop{}, &command.ServiceRemove{}, &command.ServiceWake{},
		&command.ResultsRelease{}, &command.ResultsEvict{}, &command.ServiceChange{}, &command.GroupSet{}, &command.GroupRemove{}, &command.ResultsDelete{},
		&command.ClockSet{}, &command.ProblemSet{}, &command.IssuerSet{}, &command.IssuerRemove{}, &command.SignIn{}, &command.PersonSet{}, &command.TokenUse{},
		&command.LeaderTransfer{}, &command.VolumeDelete{}, &command.ResultsFetched{}, &command.ResultsRead{},
	}
}

func TestEveryKindOfCommandHasADescription(t *testing.T) {
	var kinds []command.Kind
	for _, body := range everyCommand() {
		raw, err := command.Encode(command.Request{}, body)
		if text, _ := requestedBy(body, nil); err != nil || text+reportWords(body) == "" {
			t.Errorf("%T has no words: %v", body, err)
		}
		if text, _ := requestedBy(body, nil); text != "" && ChangeText(body, "") == "" {
			t.Errorf("%T has no words in the audit log", body)
		}
		kinds = append(kinds, command.KindOf(raw))
	}
	if !slices.Equal(kinds, command.Kinds()) {
		t.Errorf("this test has %v, want %v", kinds, command.Kinds())
	}
}

func TestTheLogAndTheAuditShowWhatWasSet(t *testing.T) {
	for _, row := range []struct {
		body         any
		text, target string
	}{
		{&command.QuotaSet{User: "ann", KeepDevices: true, SetMax: true}, "set ann's hard limit to 0 devices", "ann max=0"},
		{&command.QuotaSet{User: "ann", Off: true, MaxOff: true}, "removed ann's quota, and removed ann's hard limit", "ann devices=off max=off"},
		{&command.GroupSet{Name: "v", SetGuests: true, SetHosts: true}, `set group v guests=preemptible hosts=""`, `v guests=preemptible hosts=""`},
		{&command.GroupSet{Name: "v", SetMembers: true, Members: []string{"a", "b"}}, "set group v members=a,b", "v members=a,b"},
		{&command.GroupRemove{Name: "v"}, "removed group v", "v"},
	} {
		text, _ := requestedBy(row.body, nil)
		target, _ := targetOf(command.Command{Body: row.body})
		if text != row.text || target != row.target {
			t.Errorf("%+v: %q and %q, want %q and %q", row.body, text, target, row.text, row.target)
		}
	}
}
