package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"rcd/fsm/command"
)

func member(id string, supports uint32) *command.MemberPut {
	return &command.MemberPut{ID: id, Incarnation: id + "-1", Supports: supports, Build: "v1"}
}

func raise(level uint32, members ...string) *command.FeatureRaise {
	return &command.FeatureRaise{Level: level, Members: members}
}

// knowing returns a machine of a build that supports the level, with the entries of l.
func knowing(l *log, level uint32) *Machine {
	l.tb.Helper()
	m := New(Options{PanicOnInvariant: true, Knows: level})
	for _, e := range l.entries {
		if _, _, err := m.Apply(e.index, e.term, e.data); err != nil {
			l.tb.Fatal(err)
		}
	}
	return m
}

func TestControllersReportTheirFeatureLevel(t *testing.T) {
	l := beganAt(t, firstLevel)
	long := strings.Repeat("x", maxMemberText+1)
	for _, body := range []*command.MemberPut{
		{Supports: 1}, {ID: "c1"}, {ID: long, Supports: 1},
		{ID: "c1", Supports: 1, Incarnation: long}, {ID: "c1", Supports: 1, Build: long},
	} {
		l.refused(command.BadRequest, body)
		l.wantEvents()
	}
	l.refused(command.NotFound, &command.MemberRemove{ID: "c1"})
	l.ok(member("c2", 1))
	l.wantEvents(command.EventMembers)
	l.ok(member("c1", 2))
	l.advanceMS(5000)
	before := rowsOnly(l.m.View())
	l.ok(member("c1", 2)) // no change
	l.wantEvents()
	if rowsOnly(l.m.View()) != before {
		t.Error("a repeated report changed a row")
	}
	rows := l.m.View().Members()
	if len(rows) != 2 || rows[0].ID != "c1" || rows[0].Supports != 2 || rows[0].Build != "v1" || rows[0].SinceMS != startOfTime {
		t.Errorf("%+v", rows)
	}
	upgraded := member("c2", 3)
	upgraded.Build = "v3"
	l.ok(upgraded)
	l.wantEvents(command.EventMembers)
	if e := l.events[0]; e.Reason != "c2" {
		t.Errorf("%+v", e)
	}
	l.ok(&command.MemberRemove{ID: "c2"})
	l.wantEvents(command.EventMembers)
	for i := len(l.m.View().Members()); i < maxMembers; i++ {
		l.ok(member(fmt.Sprint("n", i), 1))
	}
	l.refused(command.LimitExceeded, member("one-more", 1))
	l.ok(member("c1", 1)) // existing ones can report a lower level
	l.term++
	l.refused(command.StaleEpoch, member("c1", 2))
	l.refused(command.StaleEpoch, &command.MemberRemove{ID: "c1"})
	l.refused(command.StaleEpoch, raise(2))
}

func TestARaiseNeedsEveryMember(t *testing.T) {
	l := beganAt(t, firstLevel)
	l.m = knowing(l, 9)
	l.refused(command.FeatureRefused, raise(2)) // no controller has reported its level
	l.ok(member("c1", 3))
	l.ok(member("c2", 2))
	l.refused(command.FeatureRefused, raise(0))
	l.refused(command.FeatureRefused, raise(1))
	if r := l.refused(command.FeatureRefused, raise(3)); !strings.Contains(r.Message, "c2") {
		t.Errorf("the message does not name the controller: %s", r.Message)
	}
	if r := l.refused(command.FeatureRefused, raise(2, "c1", "c2", "c3")); !strings.Contains(r.Message, "c3") {
		t.Errorf("the message does not name the missing controller: %s", r.Message)
	}
	l.wantEvents()
	r := l.sent("k", raise(2, "c1", "c2"))
	if r.Code != command.OK || l.m.View().FeatureLevel() != 2 {
		t.Fatalf("%+v, level %d", r, l.m.View().FeatureLevel())
	}
	l.wantEvents(command.EventFeature)
	if l.events[0].Reason != "2" {
		t.Errorf("%+v", l.events)
	}
	l.refused(command.FeatureRefused, raise(2))
	if again := l.sent("k", raise(2, "c1", "c2")); !again.Repeat || again.Code != command.OK {
		t.Errorf("repeated: %+v", again)
	}
	l.refused(command.FeatureRefused, member("c4", 1)) // it could not read the log
	l.refused(command.FeatureRefused, member("c1", 1))
	l.ok(&command.MemberRemove{ID: "c2"})
	l.ok(raise(3)) // the controller with the lower level was removed
}

// unknownLevel is the first feature level that this build does not support.
const unknownLevel = featureLevel + 1

// TestAnUnknownLevelHaltsAndChangesNothing: this build cannot apply the entry that raises the
// level; a newer build continues with it.
func TestAnUnknownLevelHaltsAndChangesNothing(t *testing.T) {
	l := box(t)
	j := l.queued(pinned("box:gpu1"))
	l.ok(member("c1", unknownLevel))
	newer := knowing(l, unknownLevel)
	before, rows := l.m.View(), contents(t, l.m)
	next := submit(pinned("box:gpu1"))
	data, err := command.EncodeEntry(l.term, l.stamp, [][]byte{
		encode(t, command.Request{}, exited(j, "i1", 0)), encode(t, command.Request{}, raise(unknownLevel)), encode(t, command.Request{}, next),
	})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, _, err := l.m.Apply(l.index+1, l.term, data); !errors.Is(err, ErrFeatureLevel) {
			t.Fatalf("%v, want ErrFeatureLevel", err)
		}
	}
	if l.m.View() != before || !bytes.Equal(contents(t, l.m), rows) {
		t.Error("the state changed")
	}
	if err := l.m.Check(); err != nil {
		t.Error(err)
	}
	// A newer build reaches the same state from the snapshot of this build and from the log.
	fresh := New(Options{PanicOnInvariant: true, Knows: unknownLevel})
	if err := fresh.Restore(bytes.NewReader(contents(t, l.m))); err != nil {
		t.Fatal(err)
	}
	for _, m := range []*Machine{newer, fresh} {
		results, events, err := m.Apply(l.index+1, l.term, data)
		if err != nil || len(results) != 3 || results[1].Code != command.OK || len(events) == 0 {
			t.Fatalf("%v, %v", results, err)
		}
	}
	if newer.Digest() != fresh.Digest() || newer.View().FeatureLevel() != unknownLevel {
		t.Errorf("%s and %s", newer.View(), fresh.View())
	}
	// This build rejects the snapshot of the newer one.
	if err := l.m.Restore(bytes.NewReader(contents(t, newer))); !errors.Is(err, ErrSnapshot) || !errors.Is(err, ErrFeatureLevel) {
		t.Errorf("%v, want ErrSnapshot and ErrFeatureLevel", err)
	}
	if l.m.View() != before {
		t.Error("the refused snapshot changed the state")
	}
	if restored(t, newer).Digest() != newer.Digest() {
		t.Error("the newer build does not read its own snapshot")
	}
}

// TestAnUnknownLevelHaltsEvenInABrokenEntry: builds that support the level may not break the
// invariant, so this build must not skip the entry.
func TestAnUnknownLevelHaltsEvenInABrokenEntry(t *testing.T) {
	l := box(t)
	l.ok(member("c1", unknownLevel))
	l.m.options.PanicOnInvariant = false
	l.m.afterCommands = func(*txn) { broken("on purpose") }
	before := l.m.View()
	data, err := command.EncodeEntry(l.term, l.stamp, [][]byte{encode(t, command.Request{}, raise(unknownLevel))})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := l.m.Apply(l.index+1, l.term, data); !errors.Is(err, ErrFeatureLevel) || l.m.View() != before {
		t.Errorf("%v, want ErrFeatureLevel", err)
	}
}

func TestMemberChangesRecordEachControllerAndThenRaiseTheLevel(t *testing.T) {
	l := beganAt(t, firstLevel)
	members := []command.MemberPut{*member("c1", 2), {ID: "c2"}, *member("c3", 3)} // c2 has not reported yet
	changes := func() string {
		var out []string
		for _, body := range l.m.View().MemberChanges(members) {
			switch b := body.(type) {
			case *command.MemberPut:
				out = append(out, fmt.Sprintf("put %s %d", b.ID, b.Supports))
			case *command.MemberRemove:
				out = append(out, "remove "+b.ID)
			case *command.FeatureRaise: // this build does not support the level
				out = append(out, fmt.Sprintf("raise %d %v", b.Level, b.Members))
				continue
			}
			l.ok(body)
		}
		return strings.Join(out, ", ")
	}
	l.ok(member("former", 1))
	if got := changes(); got != "put c1 2, put c3 3, remove former" {
		t.Error(got)
	}
	if got := changes(); got != "" {
		t.Errorf("%s, although c2 has not reported", got)
	}
	members[1] = *member("c2", 2)
	for _, want := range []string{"put c2 2", "raise 2 [c1 c2 c3]"} {
		if got := changes(); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
