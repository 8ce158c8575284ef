package controller

import (
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

// causeWithOpenFiles returns the cause of a full disk on which ann's j-7 has 400 MB open for writing
// in her volumes.
func causeWithOpenFiles(state model.JobState, usage ...wire.StorageUse) diskCause {
	jobs := func(number uint64) *model.Job {
		return &model.Job{Number: number, State: state, JobSpec: model.JobSpec{Submitter: "ann", Kind: model.KindJob}}
	}
	disk := jobDisk(0, usage...)
	addCleanup(&disk, &wire.LowDisk{Largest: &wire.JobBytes{Job: 7, Bytes: 400 * megabyte}, Outside: true, InVolumes: true}, jobs)
	return causeOf(disk, jobs)
}

func TestFilesThatAJobHasOpenInVolumesCountAsVolumes(t *testing.T) {
	outdated := wire.StorageUse{User: "ann", VolumeBytes: 100 * megabyte}
	bobsVolumes := wire.StorageUse{User: "bob", VolumeBytes: 150 * megabyte}
	for name, c := range map[string]struct {
		cause diskCause
		want  string
	}{
		"measured volumes": {causeWithOpenFiles(model.JobRunning, annsVolumes), "ann's volumes use 504 of 602 MB, and job j-7 is writing to them"},
		"outdated usage":   {causeWithOpenFiles(model.JobRunning, outdated), "ann's volumes use 400 of 602 MB, and job j-7 is writing to them"},
		"another user":     {causeWithOpenFiles(model.JobRunning, bobsVolumes), "ann's volumes use 400 of 602 MB, and job j-7 is writing to them"},
		"an ended job":     {causeWithOpenFiles(model.JobKilled, annsVolumes), "ann's volumes use 504 of 602 MB"},
	} {
		if got := c.cause.mainText(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOpenFilesInVolumesAreCountedOnce(t *testing.T) {
	for user, want := range map[string]string{
		"bob": "Files that rc does not manage use 452 of 602 MB", // his volumes include the open files
		"ann": "Files that rc does not manage use 322 of 602 MB",
	} {
		disk := jobDisk(0, wire.StorageUse{User: user, VolumeBytes: 150 * megabyte})
		open := &wire.DiskJob{JobID: "j-7", User: "bob", Bytes: 130 * megabyte}
		disk.Cleanup = &wire.DiskCleanup{Largest: open, Outside: true, InVolumes: true}
		if got := causeOf(disk, bobsCluster{}.Job).mainText(); got != want {
			t.Errorf("with %s's volumes measured: got %q, want %q", user, got, want)
		}
	}
}

func TestTheOwnerOfAJobThatFillsAVolumeIsToldToStopItAndListTheVolumes(t *testing.T) {
	cause := causeWithOpenFiles(model.JobRunning, annsVolumes)
	for reader, isOwner := range map[string]bool{"ann": true, "bob": false} {
		text := cause.remedyFor(reader, "box").String()
		if !strings.Contains(text, "rc kill j-7") || strings.Contains(text, "rc volume list --all") != isOwner || strings.Contains(text, "rc files") {
			t.Errorf("%s reads %q", reader, text)
		}
	}
}
