package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestServedFilesOutliveTheDevicesOfTheirHost(t *testing.T) {
	for name, running := range map[string]bool{"during the job": true, "after it": false} {
		t.Run(name, func(t *testing.T) {
			l := hostsThatServe(t, "a", "b")
			source := l.run(l.queued(withOut(synced())))
			bare := register("a", "i1")
			bare.Protocol = model.ProtocolServed
			if running {
				l.ok(bare)
			}
			l.many(exited(source, "i1", 1), stored(source, "1"), bare)
			l.wantStart(l.queued(withOut(resuming(source))), "b", "rest:@a :1")
		})
	}
}

func TestServedFilesThatAreGivenUpLeaveNoRefusals(t *testing.T) {
	for name, giveUp := range map[string]func(*log, *model.Job){
		"silent host": func(l *log, j *model.Job) {
			l.ok(silent("a", "i1", minuteMS))
			l.wantAway(j)
			l.ok(&command.JobChange{Job: j.Number, By: "ann", StopWaiting: true})
		},
		"no results": func(l *log, j *model.Job) { l.ok(&command.JobChange{Job: j.Number, By: "ann", NoResults: true}) },
	} {
		t.Run(name, func(t *testing.T) {
			l := hostsThatServe(t, "a", "b")
			j := l.run(l.queued(synced()))
			l.many(&command.HostDrain{Host: "a"}, requeueOf(j), afterSignal(j, 0), tooLarge(j))
			l.ok(noRoomFor(l.job(j.Number)))
			l.advanceMS(5 * minuteMS)
			giveUp(l, j)
			l.wantJob(j.Number, model.JobAssigned)
		})
	}
}

func TestServedFilesOfAHostThatReturnsComeBeforeTheFallback(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	j := l.moveOn(l.run(l.queued(retried(synced(), 1))), "b")
	l.ok(&command.HostDrain{Host: "b"})
	l.switchOff("a")
	l.switchOff("b")
	l.bundleHost("c", model.ProtocolServed)
	l.wantAway(j)
	back := register("b", "i2", spec("gpu0", 0))
	back.Protocol, back.BootID, back.Jobs = model.ProtocolServed, "boot-2", []model.JobRef{{Job: j.Number, Lease: j.Lease}}
	l.ok(back)
	l.ok(tooLarge(j))
	l.wantStart(j, "c", ":@b")
}

func TestServedFilesThatWereUnreadableAreTriedForTheNextReader(t *testing.T) {
	l := hostsThatServe(t, "a", "b")
	source := l.run(l.queued(withOut(synced())))
	l.many(exited(source, "i1", 1), stored(source, "1"), &command.HostDrain{Host: "a"})
	j := l.queued(withOut(resuming(source)))
	l.ok(unfetched(j, "i1", servedParts(l.m.View(), j)[0], model.UnsavedUnreadable))
	l.wantBound(j, "a", "cannot read")
	l.ok(&command.JobChange{Job: j.Number, By: "ann", StopWaiting: true})
	l.ok(exited(l.run(j), "i1", 0))
	l.wantStart(l.queued(withOut(resuming(source))), "b", "rest:@a :1")
}
