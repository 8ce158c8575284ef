package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// newestTexts fetches the newest lines of the Raft log with the given query parameters. It returns
// each line's text, with " [routine]" appended for background activity, and the whole response.
func (n *node) newestTexts(query string) (texts []string, page wire.RaftLog) {
	n.cluster.t.Helper()
	page = decode[wire.RaftLog](n.cluster.t, n.ask("GET", "/v1/raft/log?newest=true&"+query, "", 200))
	for _, e := range page.Entries {
		if e.Routine {
			e.Text += " [routine]"
		}
		texts = append(texts, e.Text)
	}
	return texts, page
}

func TestTheNewestEntriesOfTheLogAreSentencesWithoutRoutine(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.allowBundles() // called only to enable newer cluster features
		n.submit(`{"submitter":"ann","kind":"hold","device_id":"box:gpu0,box:gpu1","reason":"profiling","max_runtime_seconds":3600}`)
		c.start(1)
		c.request("k1", "eve", &command.JobKill{Job: 1, By: "eve"})
		for range 2 * entriesAtOnce {
			c.must(&command.JobPrune{Limit: 1})
		}
		c.finish(1, model.EndExited, 3, "")
		c.request("d1", "root", &command.HostDrain{Host: "box", Reason: "new fans"})
		c.must(&command.LabelsReplace{Host: "box", Instance: "agent-1", Source: model.Detected, Sets: []model.DeviceLabels{{Name: "gpu0"}}})
		want := []string{
			"ann requested hold j-1: profiling; ann's hold j-1 was assigned to box:gpu0-1",
			"ann's hold j-1 started on box",
			"eve asked to stop j-1 (refused: not job owner)",
			"ann's hold j-1 ended: failed with exit code 3",
			"root drained host box: new fans",
		}
		last, page := n.newestTexts("routine=false&n=3")
		earlier, _ := n.newestTexts(fmt.Sprintf("routine=false&n=2&index=%d", page.Next))
		if got := append(earlier, last...); !slices.Equal(got, want) || !page.More {
			t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		for query, want := range map[string]string{"n=1": "box reported the labels of 1 device [routine]", "n=1&kind=job.start": want[1]} {
			if got, _ := n.newestTexts(query); !slices.Equal(got, []string{want}) {
				t.Errorf("%s: %q, want %q", query, got, want)
			}
		}
		all, page := n.newestTexts("routine=false")
		if forward := n.logLines("routine=false"); len(forward) != len(all) || page.More {
			t.Errorf("%d lines from the start, and %d from the end", len(forward), len(all))
		}
	})
}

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
		if text, _ := requestedBy(body, nil); text != "" && changeText(body, "") == "" {
			t.Errorf("%T has no words in the audit log", body)
		}
		kinds = append(kinds, command.KindOf(raw))
	}
	if !slices.Equal(kinds, command.Kinds()) {
		t.Errorf("this test has %v, want %v", kinds, command.Kinds())
	}
}

func TestPeriodsHaveTheNameAndTheResultOfTheirJob(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.allowBundles() // called only to enable newer cluster features
		n.submit(`{"submitter":"ann","name":"warm-up","device_id":"box:gpu0","command":["true"]}`)
		c.start(1)
		period := func() wire.Period {
			return decode[wire.Timeline](t, n.ask("GET", "/v1/timeline", "", 200)).Devices[0].Periods[0]
		}
		if p := period(); p.Name != "warm-up" || p.State != "" {
			t.Errorf("while it runs: %+v", p)
		}
		c.finish(1, model.EndExited, 3, "")
		if p := period(); p.State != "failed" || p.Code != "exited" || p.Message != "failed with exit code 3" {
			t.Errorf("after its end: %+v", p)
		}
	})
}
