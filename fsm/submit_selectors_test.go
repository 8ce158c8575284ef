package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestACardMatchesTheSizeInItsNameFromLevel4(t *testing.T) {
	l := beganAt(t, levelNominal-1)
	l.ok(register("a", "i1", spec("a100", 0, "vram", "81920M"), spec("h100", 0, "vram", "81559M")))
	l.queued(selecting("vram>=80G"))
	waiting := l.queued(selecting("vram>=80G"))
	l.wantJob(waiting.Number, model.JobQueued)
	l.refused(command.BadSelector, submit(selecting("vram>40G")))

	l.raiseTo(levelNominal)
	l.wantJob(waiting.Number, model.JobAssigned)
	l.ok(submit(selecting("vram>40G")))
	l.refused(command.NoMatchingDevice, submit(selecting("vram<80G")))
}
