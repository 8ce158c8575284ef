package fsm

import (
	"fmt"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// addCards adds a host with a GPU for each memory.
func (l *log) addCards(host string, memories ...string) {
	r := register(host, "i1")
	r.Protocol = model.ProtocolServices
	for i, memory := range memories {
		r.Devices = append(r.Devices, spec(fmt.Sprint("g", i), 0, "vram", memory, "model", "card of "+memory))
	}
	l.ok(r)
}

// fill reports a GPU as full or, with no process, as empty.
func (l *log) fill(id, process string) {
	host, name := model.SplitDeviceID(id)
	set := model.DeviceLabels{Name: name}
	if process != "" {
		set.Labels = kvs(model.FullLabel, process, model.UsedOutsideLabel, process)
	}
	l.ok(&command.LabelsReplace{Host: host, Instance: "i1", Source: model.Detected, Sets: []model.DeviceLabels{set}})
}

func TestOnlyANewClusterBeginsWithTheRulesForCards(t *testing.T) {
	l := beganAt(t, 4)
	l.raiseTo(featureLevel)
	l.addCards("a", "80G")
	l.addCards("b", "24G")
	l.fill("b:g0", "python")
	l.wantOn(l.queued(gpus(1, 0, 0)), "a:g0")
	j := l.wantOn(l.queued(gpus(1, 0, 0)), "b:g0")
	waiting := l.queued(gpus(1, 0, 0))
	l.ok(configured("skip_full_gpus", 1))
	l.finish(j)
	l.wantJob(waiting.Number, model.JobQueued)
	if s := began(t).m.View().Settings(); !s.SkipFullGPUs || !s.SmallestFirst {
		t.Errorf("a new cluster has %+v", s)
	}
}

func TestAJobGetsTheSmallestCardThatFits(t *testing.T) {
	l := beganAt(t, levelWeakCards-1)
	l.addCards("a", "81559M")
	l.addCards("b", "4096M", "40960M", "23028M", "7982M")
	l.addCards("c", "16G")
	l.ok(&command.LabelsReplace{Host: "c", Instance: "i1", Source: model.Detected, Sets: []model.DeviceLabels{{Name: "g0", Labels: kvs(model.UsedOutsideLabel, "python")}}})
	for _, want := range []string{"b:g3", "b:g2", "b:g1", "a:g0", "b:g0", "c:g0"} {
		l.wantOn(l.queued(gpus(1, 0, 0)), want)
	}
}

func TestASetPrefersEqualCards(t *testing.T) {
	l := began(t)
	l.addCards("a", "24G", "80G", "80G")
	l.addCards("b", "16G", "24G")
	l.wantOn(l.queued(gpus(2, 0, 0)), "a:g1,a:g2")
	l.wantOn(l.queued(gpus(1, 2, 0)), "a:g0")
	l.wantOn(l.queued(gpus(1, 0, 0)), "b:g0")
}

func TestAJobTakesAFreeLargeCardInsteadOfPreemptingOnASmallOne(t *testing.T) {
	l := began(t)
	l.addCards("a", "80G", "24G")
	l.occupy("a:g1")
	l.wantOn(l.queued(gpus(1, 0, 0)), "a:g0")
}

func TestJobsWaitForAFullGPUUnlessTheyNameIt(t *testing.T) {
	l := began(t)
	l.addCards("a", "80G", "80G")
	l.fill("a:g0", "python (pid 7)")
	large := l.queued(gpus(2, 0, 0))
	if r := l.m.View().Reservation(); r != nil {
		t.Errorf("the reservation %+v counts on it", r)
	}
	l.wantOn(l.queued(gpus(1, 0, 0)), "a:g1")
	small := l.queued(gpus(1, 0, 0))
	for _, j := range []*model.Job{large, small} {
		wantWords(t, l.waiting(j.Number).reason(t, WaitDeviceFull).Message, "a:g0", "pid 7")
	}
	l.finish(l.wantOn(l.queued(pinned("a:g0")), "a:g0"))
	l.wantJob(small.Number, model.JobQueued)
	l.ok(&command.JobKill{Job: large.Number, Admin: true})
	l.fill("a:g0", "")
	l.wantOn(small, "a:g0")
}

func TestTakeoversAndRestartsKeepAFullGPU(t *testing.T) {
	l := began(t)
	l.addCards("a", "80G")
	j := l.running(l.queued(keeping()))
	l.fill("a:g0", "python")
	l.finish(l.takeOver(l.fail(j)))

	l.fill("a:g0", "")
	l.ok(llm(gpus(1, 0, 0)))
	l.fill("a:g0", "python")
	l.crashAfter(0, steadyMS)
	l.llmJob(model.JobAssigned)
}

func TestAJobForOtherHardwareReservesIfItsStartIsKnown(t *testing.T) {
	for limitS, reserves := range map[int64]bool{3600: true, 0: false} {
		l := began(t)
		l.addCards("a", "80G", "80G")
		l.addCards("b", "24G", "24G")
		on := func(memory string, n uint32, limitS int64) model.JobSpec {
			s := gpus(n, 0, limitS)
			s.Selector = "vram=" + memory
			return s
		}
		l.queued(on("80G", 1, 3600))
		l.queued(on("24G", 1, limitS))
		l.wantPromise(l.queued(on("80G", 2, 0)))
		second := l.queued(on("24G", 2, 0))
		small := l.queued(ofBob(on("24G", 1, 0)))
		if !reserves {
			l.wantOn(small, "b:g1")
			continue
		}
		wantWords(t, l.waiting(small.Number).reason(t, WaitReserved).Message, second.ID())
		l.wantOn(l.queued(ofBob(on("24G", 1, 600))), "b:g1")
	}
}
