package fsm

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"rcd/model"
)

// notesIn returns the names of the fields of a struct that are not empty.
func notesIn(v reflect.Value) (names []string) {
	for field, value := range v.Fields() {
		switch {
		case value.Kind() == reflect.Struct:
			for _, name := range notesIn(value) {
				names = append(names, field.Name+"."+name)
			}
		case value.IsZero(), value.Kind() == reflect.Slice && value.Len() == 0:
		default:
			names = append(names, field.Name)
		}
	}
	return names
}

// assertSettled breaks an invariant if an entry has left deferred work. It runs after each entry of
// the stories, the random streams and the other tests with a log.
//
// A late step can leave a note for an earlier one, because putJob notes each write. That is no work
// if all steps, run again on a copy, consume the note and change nothing.
func assertSettled(t *txn) {
	left := notesIn(reflect.ValueOf(t.deferred))
	if len(left) == 0 {
		return
	}
	v := t.clone()
	again := &txn{View: v, sched: newScheduler(v), deferred: t.deferred, lastSelector: t.lastSelector, atIndex: t.atIndex}
	again.settleCommand()
	again.settleEntry()
	again.seal(new(hasher))
	changed := again.digest != t.digest || len(again.events) > 0
	if changed || len(notesIn(reflect.ValueOf(again.deferred))) > 0 {
		broken("the entry has left deferred work: " + strings.Join(left, ", "))
	}
}

func TestTheLastEndOfAnEntryLeavesNoDeferredWork(t *testing.T) {
	l := arrayLog(t, 1)
	l.queued(childOf())
	noWait := childOf() // it ends only after the first pass
	noWait.NoWait = true
	array := seeds(2)
	array.Jobs[0].After = []model.Dependency{{Job: 2}}
	l.many(submit(noWait), array, submit(childOf(model.Dependency{Job: 3, Array: true})))
	for number := uint64(3); number <= 5; number++ {
		l.wantJob(number, model.JobKilled)
	}
}

func TestAnEndAfterTheLastStepIsFound(t *testing.T) {
	l := arrayLog(t, 1)
	l.queued(childOf())
	parent := l.queued(childOf())
	l.queued(childOf(model.Dependency{Job: parent.Number}))
	l.m.afterEntry = func(t *txn) {
		t.endJob(parent, ending{end: model.EndCancelled})
		t.seal(new(hasher))
		assertSettled(t)
	}
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "deferred work: endedParents") {
			t.Errorf("the check reports %s, want the parent whose child still waits", got)
		}
	}()
	l.queued(childOf())
}
