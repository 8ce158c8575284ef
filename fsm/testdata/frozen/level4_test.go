package fsm

import (
	"maps"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// TestWholeLogsFromLevel4 continues TestWholeLogsFromLevel2 with what earlier releases cannot run.
func TestWholeLogsFromLevel4(t *testing.T) {
	t.Run("a rank reaches its limit after another has finished", func(t *testing.T) {
		l := requeueHosts(t, "a", "b")
		ranks := l.runningRanks(requeueing(2))
		l.ok(exited(ranks[1], "i1", 0))
		l.ok(endedAs(ranks[0], model.EndTimedOut))
	})
	t.Run("a kept device has a broken engine", func(t *testing.T) {
		labels := model.Inability{Ability: model.AbilityContainers, Detail: "no response", Remedy: "restart it"}.Labels()
		var detected []model.KV
		for _, key := range slices.Sorted(maps.Keys(labels)) {
			detected = append(detected, model.KV{Key: key, Value: labels[key]})
		}
		l := atReleaseLevel(began(t))
		recordEngine(l, "a", detected...)
		s := keeping()
		hold := l.fail(l.running(l.queued(s)))
		recordEngine(l, "b")
		s.Image = "debian"
		l.one(&command.JobEnqueue{Jobs: []model.JobSpec{s}, Repeats: hold.HeldAfter})
	})
	t.Run("a registered host gets its slots", func(t *testing.T) {
		l := atReleaseLevel(box(t))
		r := register("box", "i1")
		r.OnlySlots = true
		r.Slots = []model.DeviceSpec{spec(model.SlotName(0), 0)}
		l.one(r)
	})
	// c91ab610 differs from later releases here, but its agent refuses such a name.
	t.Run("a device has the name of a slot", func(t *testing.T) {
		began(t).one(register("box", "i1", spec("cpu/0", 0)))
	})
}
