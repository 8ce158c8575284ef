package main

import (
	"fmt"

	"rcd/model"
)

// onPart are the flags of a job on a part.
const onPart = "--vram 1G "

// partMiB returns the memory limit of a part.
func (t *trial) partMiB() int { return int(model.PartBytes(uint64(t.gpu.totalMiB)<<20, t.parts) >> 20) }

// survive lets the agent compare a ready job with its limit, and then lets the job finish. It
// returns how far the job stayed below the limit, in MiB.
func (t *trial) survive(j job) (spare int) {
	j.ready().measured(j.value("allocated"))
	return t.partMiB() - peakMiB(j.release().succeed().describe())
}

func checkPartCap(t *trial) string {
	spare := t.survive(t.submit(ann, onPart+"-- work cap wait"))
	return fmt.Sprintf("a job that filled RC_GPU_FRACTION survived, %d MiB below its part's limit", spare)
}

// wantKilledAlone submits a job that must be killed for its memory, beside one that must not.
func (t *trial) wantKilledAlone(submit func() job) (killed job) {
	neighbor := t.submit(bob, onPart+fmt.Sprintf("-- work alloc %d wait", t.partMiB()/2)).ready()
	killed = submit()
	if killed.end().Code != "out_of_memory" {
		t.Fatalf("%v", killed)
	}
	t.survive(neighbor)
	t.wantInService()
	return killed
}

func checkPartLimit(t *trial) string {
	j := t.wantKilledAlone(func() job { return t.submit(ann, onPart+fmt.Sprintf("-- work alloc %d wait", t.partMiB()*5/4)) })
	ran := int(j.describe().FinishedAt.UnixMilli()) - j.value("began")
	return fmt.Sprintf("a job above its part was killed %d ms after its start, and its neighbor continued", ran)
}

// checkPartOrphan runs two programs that each fit the part. The first is killed, but its forked child
// keeps its memory, as a DataLoader worker does.
func checkPartOrphan(t *trial) string {
	mib := t.partMiB() * 6 / 10
	t.wantKilledAlone(func() job {
		script := fmt.Sprintf("work alloc %d wait orphan; work alloc %[1]d wait", mib)
		return t.submit(ann, onPart+"-- sh -c", script).ready().measured(mib).release()
	})
	return "memory that a killed process left with its child counted toward the limit"
}
