package logtext

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestAuditLinesSayWhatWasRequested(t *testing.T) {
	jobs := func(spec model.JobSpec) *command.JobEnqueue { return &command.JobEnqueue{Jobs: []model.JobSpec{spec}} }
	for want, body := range map[string]any{
		`submit a job with the selector "vram"`:               jobs(model.JobSpec{Kind: model.KindJob, Selector: "vram"}),
		"request a hold on box:gpu0":                          jobs(model.JobSpec{Kind: model.KindHold, Pinned: "box:gpu0"}),
		"undrain host box":                                    &command.HostDrain{Host: "box", Off: true},
		"drain rack r3 and stop its jobs immediately: fans":   &command.HostDrain{Rack: "r3", DeadlineMS: new(int64), Reason: "fans"},
		"extend j-1 to 15m":                                   &command.LeaseExtend{Job: 1, MaxRuntimeS: 900},
		"kill a-4: wrong data":                                &command.JobKill{Job: 4, Array: true, Reason: "wrong data"},
		"change j-2: set the priority to 3":                   &command.JobChange{Job: 2, Priority: new(int8(3))},
		"remove ann's quota":                                  &command.QuotaSet{User: "ann", Off: true},
		"set group vision: admit no guests; add ann, bob":     &command.GroupSet{Name: "vision", SetGuests: true, NoGuests: true, Add: []string{"ann", "bob"}},
		"create a join code for ann with the client role":     &command.TokenCreate{Name: "ann", Role: model.RoleClient, Join: true, Hash: []byte("secret")},
		"set issuer staff to https://id.test, requiring gpus": &command.IssuerSet{Issuer: model.Issuer{Name: "staff", URL: "https://id.test", Require: []string{"gpus"}, ClientSecret: "secret"}},
	} {
		wantSame(t, ChangeText(body, ""), want)
	}
}
