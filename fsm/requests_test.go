package fsm

import (
	"fmt"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func keyed(id, body string, strict bool) command.Request {
	return command.Request{Scope: "ann", ID: id, Digest: []byte(body), Strict: strict}
}

func TestOneRequestIDHasOneEffect(t *testing.T) {
	l := box(t)
	send := func(r command.Request, body any) command.Result { return l.apply(encode(t, r, body))[0] }
	first := send(keyed("k", "body", true), submit(pinned("box:gpu1")))
	if first.Repeat || first.Code != command.OK {
		t.Fatalf("%+v", first)
	}
	n := first.Jobs[0].Number
	for _, strict := range []bool{true, false} {
		r := send(keyed("k", "body", strict), submit(pinned("box:gpu1")))
		if !r.Repeat || r.Code != command.OK || r.Jobs[0].Number != n {
			t.Fatalf("%+v", r)
		}
	}
	if r := send(keyed("k", "another body", false), submit(pinned("box:gpu0"))); !r.Repeat || r.Jobs[0].Number != n {
		t.Errorf("want the earlier job, whatever the body contains: %+v", r)
	}
	if r := send(keyed("k", "another body", true), submit(pinned("box:gpu0"))); r.Code != command.KeyReused || r.Message == "" {
		t.Errorf("%+v", r)
	}
	if r := send(keyed("k", "body", false), &command.DeviceClear{Device: "box:gpu0"}); r.Code != command.KeyReused {
		t.Errorf("another kind of request: %+v", r)
	}
	// Request IDs are scoped by caller, and different pairs have different keys.
	other := keyed("k", "body", true)
	other.Scope = "bob"
	if r := send(other, submit(pinned("box:gpu1"))); r.Repeat {
		t.Error("the ID of another caller was found")
	}
	if requestName("ab", "c") == requestName("a", "bc") {
		t.Error("two pairs have the same key")
	}
	// A repeated request returns the current rows.
	l.ok(exited(l.job(n), "i1", 0))
	if r := send(keyed("k", "body", true), submit(pinned("box:gpu1"))); r.Jobs[0].State != model.JobSucceeded {
		t.Errorf("%+v", r.Jobs[0])
	}
	if q := l.m.View().RequestFor("ann", "k"); q == nil || q.Jobs[0] != n {
		t.Errorf("%+v", q)
	}
}

func TestDuplicatesInOneEntryHaveOneEffect(t *testing.T) {
	l := box(t)
	l.queued(pinned("box:gpu0"))
	s := pinned("box:gpu0")
	s.NoWait = true
	raw := encode(t, keyed("k", "body", true), submit(s))
	r := l.apply(raw, raw)
	if r[0].Repeat || !r[1].Repeat || r[0].Jobs[0].Number != r[1].Jobs[0].Number {
		t.Fatalf("%+v", r)
	}
	if r[0].Code != command.NotPlaced || r[1].Code != command.NotPlaced {
		t.Errorf("codes %q and %q", r[0].Code, r[1].Code)
	}
	l.lead()
	if r := l.apply(raw)[0]; r.Code != command.NotPlaced || !r.Repeat {
		t.Errorf("repeated later: %+v", r)
	}
}

func TestRejectedRequestsAreNotStored(t *testing.T) {
	l := box(t)
	bad := encode(t, keyed("k", "body", true), submit(pinned("box:gpu7")))
	if r := l.apply(bad)[0]; r.Code != command.UnknownDevice {
		t.Fatal(r.Code)
	}
	l.term++ // neither are stale ones
	if r := l.apply(encode(t, keyed("k", "body", true), submit(pinned("box:gpu1"))))[0]; r.Code != command.StaleEpoch {
		t.Fatal(r.Code)
	}
	l.term--
	l.lead()
	if r := l.apply(encode(t, keyed("k", "body", true), submit(pinned("box:gpu1"))))[0]; r.Code != command.OK || r.Repeat {
		t.Errorf("%+v", r)
	}
	long := keyed("k", "body", true)
	long.ID = string(make([]byte, command.MaxRequestID+1))
	if r := l.apply(encode(t, long, submit(pinned("box:gpu1"))))[0]; r.Code != command.BadRequest {
		t.Errorf("%+v", r)
	}
}

func TestRecentRequestIDsAreKept(t *testing.T) {
	l := box(t)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_requests", Value: 3}}})
	send := func(id string) command.Result {
		return l.apply(encode(t, keyed(id, "b", true), submit(pinned("box:gpu1"))))[0]
	}
	for i := range 3 {
		if r := send(fmt.Sprint(i)); r.Code != command.OK {
			t.Fatal(r.Code)
		}
		l.advanceMS(minuteMS)
	}
	if r := send("3"); r.Code != command.QueueFull {
		t.Fatalf("code %q", r.Code)
	}
	if r := send("0"); !r.Repeat {
		t.Error("a known ID must work with a full table")
	}
	if l.m.View().PruneNeeded() {
		t.Error("no request is old enough to be pruned")
	}
	l.advanceMS(12 * minuteMS)
	if r := send("3"); r.Code != command.OK || l.m.View().RequestFor("ann", "0") != nil || l.m.View().RequestFor("ann", "1") == nil {
		t.Errorf("the oldest was not replaced: %q", r.Code)
	}
	l.advanceMS(hourMS)
	l.ok(&command.Sweep{})
	if !l.m.View().PruneNeeded() {
		t.Error("a full table of old IDs must be pruned")
	}
	l.ok(&command.JobPrune{Limit: 100})
	if n := l.m.View().Counts().Requests; n != 2 {
		t.Errorf("%d request IDs are left", n)
	}
}

// TestAFullRequestTableRefusesSubmitsOnly: operators and owners of jobs can still send other
// commands, whose number is limited too.
func TestAFullRequestTableRefusesSubmitsOnly(t *testing.T) {
	type change struct {
		name  string
		body  any
		again command.Code // of a retry whose ID was not stored
	}
	// play sends the same commands while the reserved rows are free, or full.
	play := func(t *testing.T, reserve bool) {
		l := box(t)
		send := func(id string, body any) command.Result { return l.apply(encode(t, keyed(id, "b", true), body))[0] }
		jobs := make([]uint64, 4)
		for i := range jobs {
			spec := pinned("box:gpu1")
			spec.MaxRuntimeS = 60
			jobs[i] = send(fmt.Sprint(i), submit(spec)).Jobs[0].Number
		}
		l.ok(configured("max_requests", 1))
		for i := range reservedRequests {
			if !reserve {
				send(fmt.Sprint("fill", i), &command.Sweep{})
			}
		}
		if r := send("enqueue", submit(pinned("box:gpu0"))); r.Code != command.QueueFull || !strings.Contains(r.Message, "max_requests") {
			t.Errorf("%+v", r)
		}
		for _, c := range []change{
			{"kill a running job", &command.JobKill{Job: jobs[0], By: "ann", Identity: "ann"}, command.OK},
			{"kill a queued job", &command.JobKill{Job: jobs[1], By: "ann", Identity: "ann"}, command.NotCancellable},
			{"release", &command.LeaseRelease{Job: jobs[2], By: "ann", Identity: "ann"}, command.NotReleasable},
			{"extend", &command.LeaseExtend{Job: jobs[3], By: "ann", Identity: "ann", MaxRuntimeS: 90}, command.NotExtendable},
			{"fault", &command.DeviceFault{Device: "box:gpu0", Detail: "fan"}, command.OK},
			{"clear", &command.DeviceClear{Device: "box:gpu0"}, command.DeviceNotCleared},
			{"retire", &command.DeviceRetire{Device: "box:gpu0"}, command.DeviceNotFound},
			{"settings", configured("max_queued", 7), command.OK},
		} {
			if r := send(c.name, c.body); r.Code != command.OK {
				t.Errorf("%s: %q (%s)", c.name, r.Code, r.Message)
			}
			if reserve {
				c.again = command.OK
			}
			if r := send(c.name, c.body); r.Code != c.again || r.Repeat != reserve {
				t.Errorf("%s again: %q (%s), repeat %t; want %q", c.name, r.Code, r.Message, r.Repeat, c.again)
			}
		}
		if n := l.m.View().Counts().Requests; n > len(jobs)+reservedRequests {
			t.Errorf("%d rows", n)
		}
		if r := send("0", submit(pinned("box:gpu1"))); !r.Repeat || r.Jobs[0].Number != jobs[0] {
			t.Errorf("a repeated submit had a second effect: %+v", r)
		}
		if r := send("raise", configured("max_requests", 200_000)); r.Code != command.OK {
			t.Errorf("%+v", r)
		}
		if r := send("enqueue", submit(pinned("box:gpu1"))); r.Code != command.OK || r.Repeat {
			t.Errorf("%+v", r)
		}
	}
	t.Run("reserved rows are free", func(t *testing.T) { play(t, true) })
	t.Run("reserved rows are full", func(t *testing.T) { play(t, false) })
}

func TestPruningDeletesTheOldestFinishedJobs(t *testing.T) {
	l := box(t)
	for i := range 5 {
		r := l.apply(encode(t, keyed(fmt.Sprint(i), "b", true), submit(pinned("box:gpu1"))))[0]
		l.advanceMS(minuteMS)
		l.ok(exited(r.Jobs[0], "i1", 0))
	}
	running, waiting := l.queued(pinned("box:gpu1")), l.queued(pinned("box:gpu1"))
	l.ok(&command.JobPrune{Limit: 100})
	if l.m.View().Counts().Finished != 5 || l.m.View().PruneNeeded() {
		t.Fatal("a job within the limits was pruned")
	}
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_finished", Value: 2}}})
	if !l.m.View().PruneNeeded() {
		t.Error("three jobs are above the limit")
	}
	l.ok(&command.JobPrune{Limit: 1})
	if l.job(1) != nil || l.job(2) == nil {
		t.Error("not the oldest first, or too many")
	}
	l.ok(&command.JobPrune{Limit: 100})
	l.wantJob(4, model.JobSucceeded)
	l.wantJob(running.Number, model.JobAssigned)
	l.wantJob(waiting.Number, model.JobQueued)
	r := l.apply(encode(t, keyed("0", "b", true), submit(pinned("box:gpu1"))))[0]
	if r.Code != command.NotFound || !r.Repeat || r.Message == "" || l.m.View().Counts().Queued != 1 {
		t.Errorf("a request whose job was pruned: %+v", r)
	}
	l.refused(command.NotFound, exited(&model.Job{Number: 1, Lease: 1, Host: "box"}, "i1", 0))
	// The limit in bytes allows one of the two jobs.
	l.ok(exited(l.job(running.Number), "i1", 0))
	b := submit(pinned("box:gpu0"))
	b.Jobs[0].Command = []string{"run", strings.Repeat("x", 900<<10)}
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_finished", Value: 100}, {Name: "max_finished_bytes", Value: 1 << 20}}})
	for range 2 {
		before := l.m.View().Counts().Finished
		if l.m.View().PruneNeeded() {
			t.Fatal("a prune is due although the bytes are within the limit")
		}
		large := l.ok(b).Jobs[0]
		l.ok(exited(large, "i1", 0))
		l.ok(&command.JobPrune{Limit: 100})
		l.wantJob(large.Number, model.JobSucceeded)
		if c := l.m.View().Counts(); l.m.View().finishedBytes > 1<<20 || c.Finished > before+1 {
			t.Errorf("%+v", c)
		}
	}
	if n := l.m.View().Counts().Finished; n != 1 {
		t.Errorf("%d finished jobs are left, want 1", n)
	}
	// The age is in uptime.
	l.advanceMS(91 * dayMS)
	l.ok(&command.JobPrune{Limit: 100})
	if n := l.m.View().Counts().Finished; n != 0 {
		t.Errorf("%d finished jobs older than 90 days are left", n)
	}
}

// TestARejectedRequestReplacesNoRow: a request needs a row only when it is accepted.
func TestARejectedRequestReplacesNoRow(t *testing.T) {
	l := box(t)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_requests", Value: 2}}})
	send := func(id, device string) command.Result {
		return l.apply(encode(t, keyed(id, "b", true), submit(pinned(device))))[0]
	}
	send("0", "box:gpu1")
	send("1", "box:gpu1")
	l.advanceMS(hourMS)
	before := rowsOnly(l.m.View())
	if r := send("2", "box:gpu7"); r.Code != command.UnknownDevice || rowsOnly(l.m.View()) != before {
		t.Fatalf("code %q, or rows changed", r.Code)
	}
	if r := send("2", "box:gpu1"); r.Code != command.OK || l.m.View().RequestFor("ann", "0") != nil || l.m.View().RequestFor("ann", "1") == nil {
		t.Errorf("code %q, or not the oldest row was replaced", r.Code)
	}
}

// TestARequestNeverReplacesItsOtherID: storing the second ID never deletes the first,
// however old it is, and the outcome stays the same.
func TestARequestNeverReplacesItsOtherID(t *testing.T) {
	l := box(t)
	l.queued(pinned("box:gpu0"))
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_requests", Value: 2}}})
	s := pinned("box:gpu0")
	s.NoWait = true
	both := func(first, second string) command.Result {
		raw, err := command.Command{Request: keyed(first, "b", true), Also: keyed(second, "b", false), Body: submit(s)}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		return l.apply(raw)[0]
	}
	first := l.apply(encode(t, keyed("old", "b", true), submit(s)))[0]
	l.apply(encode(t, keyed("young", "b", true), submit(pinned("box:gpu1"))))
	if r := both("old", "new"); r.Code != command.NotPlaced || !r.Repeat || l.m.View().RequestFor("ann", "new") != nil {
		t.Errorf("without room for the other ID: %+v", r)
	}
	l.advanceMS(hourMS)
	r := both("old", "new")
	if r.Code != command.NotPlaced || !r.Repeat || r.Jobs[0].Number != first.Jobs[0].Number {
		t.Errorf("%+v", r)
	}
	v := l.m.View()
	if v.RequestFor("ann", "old") == nil || v.RequestFor("ann", "new") == nil || v.RequestFor("ann", "young") != nil || v.Counts().Requests != 2 {
		t.Error("not the oldest other row was replaced")
	}
	if again := l.apply(encode(t, keyed("new", "b", false), submit(s)))[0]; again.Code != command.NotPlaced || !again.Repeat {
		t.Errorf("by its other ID alone: %+v", again)
	}
}

// TestABoundThatWasLoweredIsReachedByPruning: no other command deletes that many rows.
func TestABoundThatWasLoweredIsReachedByPruning(t *testing.T) {
	// The table is full of other commands, so the submitter still has a share of it.
	t.Run("highest level", func(t *testing.T) { lowerRequestBound(t, featureLevel, command.OK) })
	t.Run("without shares", func(t *testing.T) { lowerRequestBound(t, levelFair-1, command.QueueFull) })
}

// lowerRequestBound lowers max_requests far below the size of the table. Until the table is pruned,
// a submit has the result beforePruning.
func lowerRequestBound(t *testing.T, level uint32, beforePruning command.Code) {
	l := boxAt(t, level)
	l.check = false
	for i := range maxPruneRows/200 + 1 {
		raw := make([][]byte, 200)
		for n := range raw {
			raw[n] = encode(t, keyed(fmt.Sprint(i, "-", n), "b", true), &command.Sweep{})
		}
		l.apply(raw...)
	}
	l.advanceMS(hourMS)
	set := &command.ConfigSet{Settings: []command.Setting{{Name: "max_requests", Value: 2}}}
	if r := l.apply(encode(t, keyed("set", "b", true), set))[0]; r.Code != command.OK {
		t.Fatal(r.Code)
	}
	if n := l.m.View().Counts().Requests; n < maxPruneRows {
		t.Fatalf("%d requests are left", n)
	}
	if r := l.apply(encode(t, keyed("more", "b", true), submit(pinned("box:gpu1"))))[0]; r.Code != beforePruning {
		t.Errorf("code %q", r.Code)
	}
	l.ok(&command.JobPrune{Limit: maxPruneRows})
	l.advanceMS(hourMS)
	if r := l.apply(encode(t, keyed("last", "b", true), submit(pinned("box:gpu1"))))[0]; r.Code != command.OK {
		t.Errorf("code %q", r.Code)
	}
	if n := l.m.View().Counts().Requests; n > 2 {
		t.Errorf("%d requests are left", n)
	}
}

// TestANoWaitJobCanEndAndBePrunedInOneEntry: this does not break an invariant.
func TestANoWaitJobCanEndAndBePrunedInOneEntry(t *testing.T) {
	l := box(t)
	l.queued(pinned("box:gpu0"))
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_finished", Value: 0}}})
	s := pinned("box:gpu0")
	s.NoWait = true
	r := l.many(submit(s), &command.JobKill{Job: 2, By: "ann"}, &command.JobPrune{Limit: 9}, submit(pinned("box:gpu1")))
	for i, want := range []command.Code{command.NotFound, command.NotFound, command.OK, command.OK} {
		if r[i].Code != want {
			t.Errorf("command %d: %q (%s), want %q", i, r[i].Code, r[i].Message, want)
		}
	}
	if r[0].Message == "" || l.job(2) != nil {
		t.Errorf("%+v", r[0])
	}
}

// TestARepeatKeepsItsOutcomeWhenItsRowIsReplaced: the row of a repeated request is replaced by a
// later command of the same entry.
func TestARepeatKeepsItsOutcomeWhenItsRowIsReplaced(t *testing.T) {
	l := box(t)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "max_requests", Value: 1}}})
	l.queued(pinned("box:gpu0"))
	s := pinned("box:gpu0")
	s.NoWait = true
	raw := encode(t, keyed("k", "body", true), submit(s))
	first := l.apply(raw)[0]
	if first.Code != command.NotPlaced {
		t.Fatalf("%+v", first)
	}
	l.advanceMS(16 * minuteMS)
	r := l.apply(raw, encode(t, keyed("other", "body", true), submit(pinned("box:gpu1"))))
	if !r[0].Repeat || r[0].Code != command.NotPlaced || r[0].Message != first.Message || r[0].Jobs[0].Number != first.Jobs[0].Number {
		t.Errorf("the repeated request returned %+v", r[0])
	}
	if r[1].Code != command.OK || l.m.View().RequestFor("ann", "k") != nil {
		t.Errorf("the older request was not replaced: %+v", r[1])
	}
}
