package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// A registration keeps an assigned job inside a hold, so only its outcome shows that its process may still run.
func TestALostRecordOfAnAssignedJobQuarantinesItsDevice(t *testing.T) {
	l := box(t)
	hold := l.running(l.queued(holdOf("box:gpu0", 600)))
	j := l.ok(submit(inside(hold))).Jobs[0]
	b := register("box", "i2", spec("gpu0", 3600), spec("gpu1", 0))
	b.Devices[0].Begun, b.Jobs = hold.Lease, []model.JobRef{ref(hold)}
	l.ok(b)
	l.ok(&command.JobFinish{Host: "box", Instance: "i2", Outcome: model.Outcome{JobRef: ref(j), End: model.EndSupervisorDied, Origin: model.OriginAgent}})
	l.wantJob(hold.Number, model.JobRunning)
	l.ok(exited(hold, "i2", 0))
	l.wantDevice("box:gpu0", model.DeviceUnhealthy, model.ReasonRegistration)
	l.ok(&command.Recover{Host: "box", Instance: "i2", Proof: model.Proof{SurvivorsChecked: true}})
	l.wantDevice("box:gpu0", model.DeviceReady, model.ReasonNone)
}
