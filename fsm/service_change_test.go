package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func yieldingAfter(name string, ms int64) *command.ServiceChange {
	return &command.ServiceChange{ServiceRef: annsService(name), SetYieldAfter: true, YieldAfterMS: ms}
}

func TestAChangedYieldAfterAppliesToTheRunningJob(t *testing.T) {
	l := twoGPUs(t)
	j := l.serving(serviceOf("llm", selecting("vram")))
	l.advanceMS(hourMS)
	l.queued(ofBob(gpus(2, 0, 0)))
	for _, ms := range []int64{0, 2 * hourMS} {
		l.ok(yieldingAfter("llm", ms))
		l.ok(unused(hourMS, j))
		l.wantService("llm", model.ServiceReady)
	}
	l.ok(yieldingAfter("llm", 30*minuteMS))
	l.ok(unused(hourMS, j))
	l.ok(yieldingAfter("llm", 0))
	l.wantService("llm", model.ServiceSleeping)
}
