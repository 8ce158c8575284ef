package diskcause

import (
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

const megabyte = 1_000_000

var annsVolumes = wire.StorageUse{User: "ann", VolumeBytes: 504 * megabyte}

// fullDisk returns a disk of 602 MB without free space, on which a job has files open in its volumes.
func fullDisk(open wire.DiskJob, usage ...wire.StorageUse) wire.Disk {
	return wire.Disk{
		Usage: usage, Space: &wire.DiskSpace{Bytes: 602 * megabyte, Low: true, Full: true},
		Cleanup: &wire.DiskCleanup{Largest: &open, Outside: true, InVolumes: true},
	}
}

// jobsOf returns a lookup in which every job has this owner and state.
func jobsOf(user string, state model.JobState) func(uint64) *model.Job {
	return func(number uint64) *model.Job {
		return &model.Job{Number: number, State: state, JobSpec: model.JobSpec{Submitter: user, Kind: model.KindJob}}
	}
}

// causeWithOpenFiles returns the cause of a full disk on which ann's j-7 has 400 MB open for writing
// in her volumes.
func causeWithOpenFiles(state model.JobState, usage ...wire.StorageUse) Cause {
	return Of(fullDisk(wire.DiskJob{JobID: "j-7", User: "ann", Bytes: 400 * megabyte}, usage...), jobsOf("ann", state))
}

func TestFilesThatAJobHasOpenInVolumesCountAsVolumes(t *testing.T) {
	outdated := wire.StorageUse{User: "ann", VolumeBytes: 100 * megabyte}
	bobsVolumes := wire.StorageUse{User: "bob", VolumeBytes: 150 * megabyte}
	for name, c := range map[string]struct {
		cause Cause
		want  string
	}{
		"measured volumes": {causeWithOpenFiles(model.JobRunning, annsVolumes), "ann's volumes use 504 of 602 MB, and job j-7 is writing to them"},
		"outdated usage":   {causeWithOpenFiles(model.JobRunning, outdated), "ann's volumes use 400 of 602 MB, and job j-7 is writing to them"},
		"another user":     {causeWithOpenFiles(model.JobRunning, bobsVolumes), "ann's volumes use 400 of 602 MB, and job j-7 is writing to them"},
		"an ended job":     {causeWithOpenFiles(model.JobKilled, annsVolumes), "ann's volumes use 504 of 602 MB"},
	} {
		if got := c.cause.MainText(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOpenFilesInVolumesAreCountedOnce(t *testing.T) {
	for user, want := range map[string]string{
		"bob": "Files that rc does not manage use 452 of 602 MB", // his volumes include the open files
		"ann": "Files that rc does not manage use 322 of 602 MB",
	} {
		open := wire.DiskJob{JobID: "j-7", User: "bob", Bytes: 130 * megabyte}
		disk := fullDisk(open, wire.StorageUse{User: user, VolumeBytes: 150 * megabyte})
		if got := Of(disk, jobsOf("bob", model.JobSucceeded)).MainText(); got != want {
			t.Errorf("with %s's volumes measured: got %q, want %q", user, got, want)
		}
	}
}

func TestTheOwnerOfAJobThatFillsAVolumeIsToldToStopItAndListTheVolumes(t *testing.T) {
	cause := causeWithOpenFiles(model.JobRunning, annsVolumes)
	for reader, isOwner := range map[string]bool{"ann": true, "bob": false} {
		text := cause.RemedyFor(reader, "box").String()
		if !strings.Contains(text, "rc kill j-7") || strings.Contains(text, "rc volume list --all") != isOwner || strings.Contains(text, "rc files") {
			t.Errorf("%s reads %q", reader, text)
		}
	}
}
