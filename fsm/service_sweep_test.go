package fsm

import (
	"testing"

	"rcd/model"
)

func TestTheTimeOfFailedProbesIsNoReadiness(t *testing.T) {
	for ranMS, want := range map[int64]model.ServiceState{14 * minuteMS: model.ServiceRestarting, 16 * minuteMS: model.ServiceStarting} {
		l := twoGPUs(t)
		l.ok(serviceOf("llm", selecting("vram")))
		for range 2 {
			j := l.running(l.m.View().Job(l.wantService("llm", model.ServiceStarting).Job))
			l.ok(unused(0, j))
			l.advanceMS(ranMS)
			b := endedAs(j, model.EndKilled)
			b.WasReady, b.UnreadyMS = true, 5*minuteMS
			l.ok(b)
		}
		l.wantService("llm", want)
	}
}
