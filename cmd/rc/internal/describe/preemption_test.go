package describe

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// hasAll checks a text, with single spaces. A part that begins with ! must be absent.
func hasAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	words := strings.Join(strings.Fields(text), " ")
	for _, want := range parts {
		if part, absent := strings.CutPrefix(want, "!"); strings.Contains(words, part) == absent {
			t.Errorf("want %q in\n%s", want, text)
		}
	}
}

func details(t *testing.T, job wire.Job, now time.Time) string {
	t.Helper()
	var out strings.Builder
	if err := PrintJob(&out, &JobDescription{JobView: wire.JobView{Job: job}}, now, false); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestListsAndDetailsShowEachStageOfAPreemption(t *testing.T) {
	now := time.Now()
	const device = "gpu-node-17.cluster.example.org:gpu0"
	for want, job := range map[string]wire.Job{
		"preemptible":                   {State: "running"},
		"to be preempted for j-9 in 6m": {State: "running", Preemption: &wire.Preemption{For: "j-9", SignalAt: new(now.Add(6 * time.Minute))}},
		"being preempted for j-9":       {State: "running", Preemption: &wire.Preemption{For: "j-9"}},
		"preempted 2":                   {State: "queued", Preemptions: 2},
		"requeued 3":                    {State: "running", Requeues: 3},
	} {
		job.ID, job.Submitter, job.DeviceID, job.Command, job.Preemptible = "j-1", "annemarie.vandenberg", device, []string{"train"}, true
		for _, cols := range []int{80, math.MaxInt} {
			for _, text := range bothLists(t, cols, now, job) {
				hasAll(t, text, want)
			}
		}
		hasAll(t, details(t, job, now), want)
	}
}

func TestBackgroundWorkNeedsOneLineForEachJob(t *testing.T) {
	job := wire.Job{ID: "j-1", State: "running", Preemptible: true, Submitter: "annemarie.vandenberg", DeviceID: "gpu-node-17.cluster.example.org:gpu0", Command: []string{"train"}}
	for name, text := range bothLists(t, 80, time.Now(), job) {
		if strings.Count(text, "\n") != 2 {
			t.Errorf("rc %s:\n%s", name, text)
		}
	}
}

func TestAJobWithAClaimIsFirstAndNeedsNoHelpOfItsSubmitter(t *testing.T) {
	rows := []wire.JobRow{{ID: "j-1", State: "running"}, {ID: "j-2", QueuePlace: 1}, {ID: "j-3", Claim: []string{"box:gpu0", "box:gpu1"}}}
	if shown := ShownRows(rows, table.FormatTable); shown[0].ID != "j-1" || RowState(shown[1], time.Now()) != "queued (gets box:gpu0-1)" {
		t.Errorf("%+v, %+v", shown[0], shown[1])
	}
	own := wire.WaitReason{Devices: []wire.WaitDevice{{JobID: "j-1", Holder: "ann"}}}
	view := &wire.JobView{Job: wire.Job{Submitter: "ann", Claim: rows[2].Claim}, Waiting: &wire.Waiting{Reasons: []wire.WaitReason{own}}}
	hasAll(t, suggest.Steps(OwnHolder(view)...).String(), "!rc kill")
}

func TestAClaimedDeviceNeverLooksFree(t *testing.T) {
	idle := wire.DeviceView{Device: wire.Device{ID: "box:gpu0", State: "ready"}, ClaimedFor: "j-9"}
	var list, one, explained strings.Builder
	payload, err := json.Marshal([]wire.DeviceView{idle})
	e := &wire.Explain{Tolerating: []string{}, Devices: []wire.ExplainedDevice{
		{WaitDevice: wire.WaitDevice{DeviceID: "box:gpu0", State: "ready"}, Tolerates: true, ClaimedFor: "j-9"},
		{WaitDevice: wire.WaitDevice{DeviceID: "box:gpu1", State: "busy", JobID: "j-1"}, Tolerates: true, Preemptible: true},
	}, Availability: map[string]wire.Availability{"box:gpu0": wire.DeviceClaimed, "box:gpu1": wire.DeviceBusy}}
	for _, err := range []error{
		err, DeviceListing.Table(&list, []wire.DeviceView{idle}, false), PrintDevice(&one, &wire.Describe{DeviceView: idle}, time.Now(), false), PrintExplanation(&explained, e),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	var event client.Event
	event.Payload = payload
	for _, text := range []string{list.String(), one.String(), explained.String(), EventLine(event)} {
		hasAll(t, text, "box:gpu0 claimed", "kept for j-9", "!ready", "!gpu0 free")
	}
	hasAll(t, explained.String(), "j-1 (preemptible)")
	status := &wire.Status{Devices: wire.DeviceCounts{Total: 4, Busy: 3, Idle: 1, Preemptible: 2, Claimed: 1}}
	hasAll(t, DeviceLine(status, time.Now()), "0 of 4 free, 3 busy (1 idle, 2 preemptible), 1 claimed")
}

func TestADeviceShowsWhetherItsJobHasTheSignal(t *testing.T) {
	for want, p := range map[string]*wire.Preemption{"to be preempted for j-9": {For: "j-9", SignalAt: new(time.Now())}, "being preempted for j-9": {For: "j-9"}} {
		hasAll(t, StateNote(wire.DeviceView{JobID: "j-1", Preemptible: true, ClaimedFor: "j-9", Preemption: p}, strings.TrimSpace), want)
	}
}

func TestTheNextFreeDeviceIsNotPromisedAnHourEarly(t *testing.T) {
	now := time.Now()
	status := &wire.Status{NextFree: &wire.NextFree{DeviceID: "box:gpu0", By: now.Add(119 * time.Minute)}}
	hasAll(t, DeviceLine(status, now), "in 1h59m at the latest")
}

func TestDetailsLinkAFailedJobItsHoldAndTheRepetition(t *testing.T) {
	now := time.Now()
	end := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, c := range []struct {
		job  wire.Job
		want []string
	}{
		{wire.Job{State: "running", KeepSeconds: 900}, []string{"keep 15m"}},
		{wire.Job{State: "failed", KeepSeconds: 900, KeptBy: "j-2"}, []string{"hold j-2", "!15m"}},
		{wire.Job{State: "failed", KeepSeconds: 900, NotKept: "its host is drained"}, []string{"its host is drained"}},
		{wire.Job{State: "running", Kind: KindHold, HeldAfter: "j-1", EndBy: &end}, []string{"rc again j-1", "2030-01-02"}},
		{wire.Job{State: "running", Kind: KindHold, HeldAfter: "j-1", HeldFor: "llm", EndBy: &end}, []string{"rc service set llm", "!rc again"}},
		{wire.Job{State: "killed", Kind: KindHold, HeldAfter: "j-1", EndBy: &end}, []string{"j-1", "!rc again", "!2030"}},
		{wire.Job{State: "running", TakesOver: "j-2", EndBy: &end}, []string{"took over j-2", "2030-01-02"}},
		{wire.Job{State: "succeeded", TakesOver: "j-2", EndBy: &end}, []string{"took over j-2", "!2030"}},
	} {
		hasAll(t, details(t, c.job, now), c.want...)
	}
}

func TestAdviceNamesTheOptionTheStartAndTheNextStep(t *testing.T) {
	for _, c := range []struct {
		explain    wire.Explain
		advice     wire.Advice
		flag, want string
	}{
		{wire.Explain{JobID: "j-1"}, wire.Advice{MaxRuntimeSeconds: 7200, KeepsPlace: true}, "", "with --max-runtime 2h: now (rc change j-1 --max-runtime 2h)"},
		{wire.Explain{Selector: "vram>=40G"}, wire.Advice{Count: 6, WaitSeconds: 19*60 + 1}, "", "with --gpus 6: in 20 min"},
		{wire.Explain{Selector: "board"}, wire.Advice{Count: 2, WaitSeconds: 7200}, "", "with --count 2: in 2 h"},
		{wire.Explain{Selector: "vram"}, wire.Advice{Count: 2}, "--count", "with --count 2: now"},
		{wire.Explain{}, wire.Advice{Hosts: 2, WaitSeconds: 185 * 60}, "", "with --hosts 2: in 3 h 5 min"},
		{wire.Explain{JobID: "j-1"}, wire.Advice{Preemptible: true}, "", "with --preemptible: now (cancel j-1 first, then submit again)"},
		{wire.Explain{JobID: "j-1"}, wire.Advice{VRAMBytes: 19 << 30, Again: true}, "", "with --vram 19G: now, if that is enough GPU memory (rc kill j-1; rc again j-1 --vram 19G)"},
	} {
		c.explain.Advice = []wire.Advice{c.advice, {WaitSeconds: 1}} // the second has an option of a newer controller
		if got := c.explain.AdviceLines(c.flag); !slices.Equal(got, []string{c.want}) {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

func TestAnAssignmentNamesOnlyAnInheritedTimeLimit(t *testing.T) {
	for inherited, want := range map[bool]string{
		false: "assigned to box:gpu0",
		true:  "assigned to box:gpu0, with an inherited time limit of 2h",
	} {
		if got := Assignment(&wire.Job{DeviceID: "box:gpu0", MaxRuntimeSeconds: 7200, LimitOfDevice: inherited}); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestARunningJobShowsThatItsHostIsSilent(t *testing.T) {
	rows := []wire.JobRow{
		{ID: "j-2", State: "running", DeviceID: "far:gpu0", Submitter: "ann", Command: []string{"train"}, Hosts: 2, Rank: 1, NoContact: true},
		{ID: "j-1", State: "running", DeviceID: "box:gpu0", Submitter: "ann", Command: []string{"train"}, Hosts: 2},
	}
	for _, cols := range []int{60, math.MaxInt} {
		var out strings.Builder
		if err := PrintPs(&table.Page{Writer: &out, Cols: cols}, "", rows, time.Now()); err != nil {
			t.Fatal(err)
		}
		hasAll(t, out.String(), "j-1", "without contact", "!j-2")
	}
}

func TestASentenceSaysEndedOnce(t *testing.T) {
	for message, want := range map[string]string{"ended at its time limit": "ended at its time limit", "released": "ended: released"} {
		if got := "ended" + HowEnded(&wire.Job{Message: message}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnArrayIsWithoutContactIfOneOfItsHostsIs(t *testing.T) {
	array, started := wire.Array{ID: "a-1", State: wire.ArrayRunning}, make([]wire.JobRow, 3)
	for _, want := range []bool{false, true} {
		started[1].NoContact = want
		if got := array.Row(&started[0], started, wire.RowsWide).NoContact; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestANarrowTableOfDevicesDoesNotCutNoContact(t *testing.T) {
	devices := []wire.DeviceView{{
		Device: wire.Device{ID: "workstation-12:gpu0", State: "unknown", Labels: []wire.Label{{Key: "model", Value: "NVIDIA GeForce RTX 4090"}}},
		Holder: "ann", JobID: "j-1", HeartbeatAgeSeconds: 300, Command: []string{"python", "train.py", "--learning-rate", "0.001"},
	}}
	var out strings.Builder
	if err := DeviceListing.Table(&table.Page{Writer: &out, Cols: 80}, devices, false); err != nil {
		t.Fatal(err)
	}
	hasAll(t, out.String(), "gpu0 no contact RTX 4090", "without contact for 5m")
}
