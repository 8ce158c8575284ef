package controller

import (
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestAFullHostNamesItsProtectedResultsAndTheCommandThatDeletesThem(t *testing.T) {
	jobs := func(number uint64) *model.Job {
		return map[uint64]*model.Job{7: {JobSpec: model.JobSpec{Submitter: "ann"}}}[number]
	}
	protected := &wire.ProtectedJobs{Jobs: 3, Bytes: 6 << 30, Largest: []wire.JobBytes{{Job: 7, Bytes: 3 << 30}, {Job: 9, Bytes: 2 << 30}}}
	got := lowDiskText("box", wire.LowDisk{Protected: protected}, jobs)
	for _, want := range []string{"ann's j-7 (3", "j-9 (2", "1 more", "rc files j-7 --delete"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}
