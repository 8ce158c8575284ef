package webhook

import (
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// texts returns the text of each webhook of the table after a number.
func (w *webhookTable) texts(after uint64) (all []string) {
	view := w.machine.View()
	for row := view.NextWebhook(after); row != nil; row = view.NextWebhook(row.Number) {
		all = append(all, bodyOf(row, jobOf(view, row)).Text)
	}
	return all
}

// next applies a command and returns the texts of its webhooks.
func (w *webhookTable) next(later time.Duration, body any) []string {
	w.t.Helper()
	last := w.last
	w.apply(later, body)
	return w.texts(last)
}

func (w *webhookTable) wantText(got []string, want ...string) {
	w.t.Helper()
	if !slices.Equal(got, want) {
		w.t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestTheTextOfAWebhookNamesTheNextStep(t *testing.T) {
	w := newWebhookTable(t)
	first := w.run(model.KindJob, "gpu0")
	second := model.JobSpec{
		Pinned: "box:gpu0", Submitter: "ann@laptop", Notify: []string{"ann@laptop", "U024BE7LH"},
		Command: []string{"sh", "-c", "a && b <x >@channel\n" + strings.Repeat("y", maxCommand)},
	}
	w.apply(0, &command.JobEnqueue{Jobs: []model.JobSpec{second}})
	end := func(ref model.JobRef, code int32) *command.JobFinish {
		return &command.JobFinish{Host: "box", Instance: "i1", Outcome: model.Outcome{JobRef: ref, ExitCode: &code}}
	}
	w.wantText(w.next(12*time.Minute, end(first, 0)))
	ref := model.JobRef{Job: 2, Lease: w.machine.View().Job(2).Lease}
	who := "@ann <@U024BE7LH> job j-2 (sh -c a &amp;&amp; b &lt;x &gt;@\u200bchannel " + strings.Repeat("y", maxCommand-27) + "…) on box:gpu0"
	w.wantText(w.next(0, &command.JobStart{JobRef: ref, Host: "box", Instance: "i1"}), who+" has started: waited 12m in the queue. Logs: rc logs -f j-2")
	w.wantText(w.next(72*time.Minute, end(ref, 3)), who+": failed with exit code 3 (ran for 1h12m). Logs: rc logs j-2")

	hold := model.JobSpec{Kind: model.KindHold, Pinned: "box:gpu1", Submitter: "ann", Note: "profiling", MaxRuntimeS: 7200, Notify: []string{"channel", "bob"}}
	w.apply(0, &command.JobEnqueue{Jobs: []model.JobSpec{hold}})
	ref = model.JobRef{Job: 3, Lease: w.machine.View().Job(3).Lease}
	w.wantText(w.next(0, &command.JobStart{JobRef: ref, Host: "box", Instance: "i1"}))
	w.wantText(w.next(111*time.Minute, &command.Sweep{}),
		"channel @bob ann's hold j-3 (profiling) on box:gpu1 ends in 9m, at 17:10 UTC: it reaches its time limit of 2h. Keep it: rc extend j-3 1h")
	w.wantText(w.next(0, &command.JobFinish{Host: "box", Instance: "i1", Outcome: model.Outcome{JobRef: ref, End: model.EndTimedOut}}),
		"channel @bob ann's hold j-3 (profiling) on box:gpu1: ended at its time limit of 2h (ran for 1h51m). Details: rc describe j-3")

	w.wantText(w.next(0, fault("gpu0", "XID 79")), "box:gpu0 is out of service: XID 79. Details: rc describe box:gpu0")
	job := w.run(model.KindJob, "gpu1")
	w.wantText(w.next(0, fault("gpu1", "XID 48")), "box:gpu1 is out of service: XID 48 (ann's job j-4). Details: rc describe box:gpu1")
	w.wantText(w.next(time.Hour, &command.JobFinish{Host: "box", Instance: "i1", Outcome: model.Outcome{JobRef: job, End: model.EndTimedOut}}),
		"ann's job j-4 on box:gpu1: ended at its time limit of 1h (ran for 1h). Logs: rc logs j-4")
}

func TestAMessageMentionsOnlyPeople(t *testing.T) {
	for name, want := range map[string]string{
		"ann": "@ann", "ann@laptop": "@ann", "@ann": "@ann", "allan": "@allan", "U024BE7LH": "<@U024BE7LH>",
		"Channel": "Channel", "@channel": "@\u200bchannel", "channel.": "channel.", "all._-": "all._-", "<!here>": "&lt;!here&gt;",
		"[a](http://b)": "[a]\u200b(http://b)",
	} {
		if got := mention(name); got != want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestAMessageIsShortEnoughForEveryChat(t *testing.T) {
	body := &wire.Webhook{Notify: slices.Repeat([]string{strings.Repeat("é", 128)}, model.MaxNotify)}
	text := textOf(&model.Webhook{Kind: model.WebhookDeviceUnhealthy, Device: "box:gpu0", Reason: strings.Repeat("&", 1000)}, body, nil)
	if n := utf8.RuneCountInString(text); n != maxText || !strings.HasSuffix(text, "…") {
		t.Errorf("%d characters: %s", n, text)
	}
}

// The other rank only reports that NCCL has lost its peer.
func TestTheMessageAboutSeveralHostsNamesTheBrokenGPU(t *testing.T) {
	w := newWebhookTable(t)
	w.apply(0, &command.AgentRegister{Host: "far", MachineID: "m2", BootID: "b", Instance: "i1", Devices: []model.DeviceSpec{{Name: "gpu0"}}})
	w.apply(0, &command.JobEnqueue{Jobs: []model.JobSpec{{Selector: "!zz", Hosts: 2, Submitter: "ann", Command: []string{"train"}, Notify: []string{"ann"}}}})
	end := func(number uint64, o model.Outcome) []string {
		j := w.machine.View().Job(number)
		o.JobRef = model.JobRef{Job: number, Lease: j.Lease}
		return w.next(time.Second, &command.JobFinish{Host: j.Host, Instance: "i1", Outcome: o})
	}
	texts := slices.Concat(end(1, model.Outcome{ExitCode: new(int32(1)), Origin: model.OriginJob}),
		end(2, model.Outcome{End: model.EndExited, ExitCode: new(int32(1)), Origin: model.OriginDevice, Reason: "gpu0 reported XID 79"}))
	if len(texts) != 1 || !strings.Contains(texts[0], "XID 79") {
		t.Errorf("%q", texts)
	}
}

func TestTheMessageAboutSeveralHostsNamesTheRankThatFailedFirst(t *testing.T) {
	w := newWebhookTable(t)
	w.apply(0, &command.AgentRegister{Host: "far", MachineID: "m2", BootID: "b", Instance: "i1", Devices: []model.DeviceSpec{{Name: "gpu0"}}})
	w.apply(0, &command.JobEnqueue{Jobs: []model.JobSpec{{Selector: "!zz", Hosts: 2, Submitter: "ann", Command: []string{"train"}, Notify: []string{"ann"}}}})
	var texts []string
	for _, number := range []uint64{2, 1} { // at the same time
		j := w.machine.View().Job(number)
		o := model.Outcome{JobRef: model.JobRef{Job: number, Lease: j.Lease}, ExitCode: new(int32(1))}
		texts = append(texts, w.next(0, &command.JobFinish{Host: j.Host, Instance: "i1", Outcome: o})...)
	}
	if len(texts) != 1 || !strings.Contains(texts[0], "rank 1 on host") {
		t.Errorf("%q", texts)
	}
}
