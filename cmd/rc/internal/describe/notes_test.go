package describe

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestDetailsShowTheOptionsAndNotesOfResults(t *testing.T) {
	job := wire.Job{
		ID: "j-7", State: "running", Results: []string{"ckpt"}, From: []string{"j-3", "a-1"}, Resume: "j-5", Retries: 3,
		Work: &wire.Work{Notes: []wire.WorkNote{{Message: "attempt 2 lacks\x1b files"}}},
	}
	var out strings.Builder
	if err := PrintJob(&out, &JobDescription{JobView: wire.JobView{Job: job}}, time.Time{}, false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"ckpt", "j-3, a-1", "j-5", "up to 3,", "attempt 2 lacks"} {
		if got := out.String(); !strings.Contains(got, want) || strings.Contains(got, "\x1b") {
			t.Errorf("want %q and no escape in:\n%s", want, got)
		}
	}
}

func TestMembersWithTheSameNoteShareALine(t *testing.T) {
	list := &wire.ArrayMembers{Array: wire.Array{ID: "a-1"}, Members: []wire.ArrayMember{{JobID: "j-1"}}}
	for i := 2; i < 10; i++ {
		notes := []wire.WorkNote{{Message: "common"}, {Message: fmt.Sprint("own ", i)}}
		list.Members = append(list.Members, wire.ArrayMember{JobID: fmt.Sprint("j-", i), Work: &wire.Work{Notes: notes}})
	}
	lines := ArrayNotes(list)
	if len(lines) != maxArrayNotes+1 || lines[0] != "note for job j-2 and 7 others: common" || !strings.Contains(lines[maxArrayNotes], "4 other notes") {
		t.Errorf("got %q, want the common note first, and the number of those left out last", lines)
	}
}

func TestABoundJobShowsItsHost(t *testing.T) {
	job := &wire.Job{ID: "j-7", State: "queued", Work: &wire.Work{BoundTo: "far"}}
	if got := RowState(new(job.Row(wire.RowsBrief)), time.Time{}); !strings.Contains(got, "bound to far") {
		t.Errorf("the state in rc ps is %q, want the host", got)
	}
	if got := WhyItWaits([]wire.WaitReason{{Message: "busy"}, {Code: wire.WaitBound, Message: "it is bound"}}); !strings.Contains(got, "it is bound") {
		t.Errorf("the reason is %q, want the binding too", got)
	}
}
