package sim

import (
	"testing"

	"rcd/model"
)

func TestTheDevicesOfAnEarlierAttemptCountBesideTheNextOne(t *testing.T) {
	j := &model.Job{Number: 1, JobSpec: model.JobSpec{Submitter: "bob"}}
	r, gpu := rules{max: map[string]int64{"bob": 1}}, []string{"h1:gpu0"}
	if !r.exceeded(map[uint64]share{1: {job: j, devices: gpu, left: gpu}}, j, 1) {
		t.Error("the device that jobs inside the earlier attempt still have does not count")
	}
	if r.exceeded(map[uint64]share{1: {job: j, devices: gpu}}, j, 1) {
		t.Error("the job's own claim counts against it")
	}
}
