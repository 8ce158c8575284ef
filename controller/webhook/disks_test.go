package webhook

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api"
	"rcd/model"
	"rcd/wire"
)

func TestEachChangeOfADiskForTheWorseIsAnnouncedOnce(t *testing.T) {
	share := model.Problem{Code: wire.AlarmDiskSpace, Subject: "nas:/home", Hosts: "box far", Message: "share low"}
	low := model.Problem{Code: wire.AlarmDiskSpace, Subject: "box /", Hosts: "box", Message: "low"}
	risk := model.Problem{Code: wire.AlarmHostDisk, Subject: "box /", Title: "risk", Hosts: "box", Message: "risk"}
	full := model.Problem{Code: wire.AlarmHostDisk, Subject: "box /", Title: "full", Hosts: "box", Message: "full"}
	ofOlderLeader := model.Problem{Code: wire.AlarmHostDisk, Message: "all disks"}
	shareOnOneHost := share
	shareOnOneHost.Hosts = "near"
	found := func(problems ...model.Problem) api.Findings {
		return api.Findings{Problems: problems, Silent: map[string]bool{"far": true}}
	}
	const promptly, long = 2 * problemsEvery, 10 * time.Minute
	synctest.Test(t, func(t *testing.T) {
		table := newWebhookTable(t)
		watch := problemWatch{began: time.Now(), seen: map[string]time.Time{}}
		for i, step := range []struct {
			found api.Findings
			lasts time.Duration
			want  []string
		}{
			{found(share, low), time.Minute, nil},
			{found(share, low), long, []string{"problem low", "problem share low"}},
			{found(share, risk), promptly, []string{"problem risk"}},
			{found(share, low), time.Minute, nil}, {found(share, risk), time.Minute, nil}, // no flapping
			{found(share, full), promptly, []string{"problem full"}},
			{found(share, risk), time.Minute, nil}, {found(share, full), time.Minute, nil},
			{found(shareOnOneHost, full), long, nil}, // the earlier stages are not resolved
			{api.Findings{Silent: map[string]bool{"box": true, "far": true}}, long, nil},
			{found(low), long, []string{"resolved full", "resolved share low"}},
			{found(risk), promptly, []string{"problem risk"}},
			{found(), long, []string{"resolved low", "resolved risk"}},
			{found(ofOlderLeader), long, []string{"problem all disks"}},
			{found(low), long, []string{"problem low"}}, // an upgrade resolves nothing
			{found(), long, []string{"resolved all disks", "resolved low"}},
		} {
			last := table.last
			for range step.lasts / problemsEvery {
				time.Sleep(problemsEvery)
				for _, change := range watch.changes(table.machine.View().Problems(), step.found, time.Now().UnixMilli(), 300_000) {
					table.apply(0, &change)
				}
			}
			var got []string
			v := table.machine.View()
			for w := v.NextWebhook(last); w != nil; w = v.NextWebhook(w.Number) {
				kind := "problem "
				if w.Kind == model.WebhookProblemEnded {
					kind = "resolved "
				}
				got = append(got, kind+w.Problem.Message)
			}
			slices.Sort(got)
			if !slices.Equal(got, step.want) {
				t.Errorf("step %d: got %q, want %q", i, got, step.want)
			}
		}
	})
}
