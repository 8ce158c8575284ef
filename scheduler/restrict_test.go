package scheduler

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"rcd/model"
)

// pausesSubmitter reports whether a job with files stays off a device because of its submitter's
// unfetched results.
func (o *oracle) pausesSubmitter(j *model.Job, d *model.Device) bool {
	return o.pauses && j.Bundle != nil && j.Takeover == nil && j.FilesHost == "" && slices.Contains(d.PausedUsers(), j.Submitter)
}

func pause(d *model.Device, users ...string) {
	for key, value := range model.PausedUsersLabels(users) {
		d.Detected = append(d.Detected, model.Label{Key: key, Value: value})
	}
	slices.SortFunc(d.Detected, func(a, b model.Label) int { return cmp.Compare(a.Key, b.Key) })
}

func drawPausedUsers(t *rapid.T, d *model.Device) {
	pause(d, rapid.SampledFrom([][]string{nil, nil, {"ann"}, {"ben"}, {"ann", "cid"}}).Draw(t, "paused users")...)
}

// drawFiles gives files to half of the jobs, and exempts some of these from pauses.
func drawFiles(t *rapid.T, j *model.Job) {
	if rapid.Bool().Draw(t, "files") {
		j.Bundle = &model.Bundle{}
		j.FilesHost = rapid.SampledFrom([]string{"", "", "", "h0"}).Draw(t, "host with the files")
	}
}

func TestOnlyPausedUsersGetClassesOfTheirOwn(t *testing.T) {
	s := New(nil)
	s.Abilities, s.PausesUsers = true, true
	for i, user := range []string{"ann", "ben", "cid", "dee"} {
		s.Add(&model.Job{Number: uint64(i + 1), JobSpec: model.JobSpec{Selector: "vram", Submitter: user, Bundle: &model.Bundle{}}})
	}
	for paused, want := range []int{1, 2, 3} {
		d := &model.Device{ID: "box:gpu0", Host: "box"}
		pause(d, []string{"ann", "Doe, Jo", "ben"}[:min(2*paused, 3)]...)
		s.PutDevice(d)
		if target, _ := s.targets.Get("vram"); len(target.classes) != want {
			t.Errorf("%d classes while the host pauses %q, want %d", len(target.classes), d.PausedUsers(), want)
		}
	}
}
