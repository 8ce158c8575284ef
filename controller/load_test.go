package controller

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"rcd/api"
	"rcd/wire"
)

func TestAnOverloadNamesItsCauseAndNotItsVictims(t *testing.T) {
	if got := overloadOf(false, 2, []api.UserReads{{User: "ann", Requests: 900, Rejected: 2}}); got != nil {
		t.Errorf("two rejections are an overload: %+v", got)
	}
	got := overloadOf(false, 903, []api.UserReads{{User: "eve", Rejected: 900}, {User: "ann", Rejected: 3}, {User: "bob", Requests: 5000}})
	if want := (&wire.Overload{Rejected: 903, Users: []wire.RejectedUser{{Name: "eve", Rejected: 900}}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestOnlyRepeatedDelaysAreStarvation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s starvation
		for range 3 * lateWakes {
			s.record(time.Minute)
			for range 10 {
				s.record(time.Millisecond)
			}
		}
		if s.isRecent() {
			t.Error("occasional pauses count as starvation")
		}
		for range lateWakes {
			s.record(lateWake)
			s.record(0)
		}
		if !s.isRecent() {
			t.Error("repeated delays do not count as starvation")
		}
		if time.Sleep(wire.OverloadWindow); s.isRecent() {
			t.Error("the starvation has not ended")
		}
	})
}
