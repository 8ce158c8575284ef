package session

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"rcd/internal/codec"
	"rcd/model"
	"rcd/wire"
)

// directoryTable is a fake cluster state in which every host has results to upload for every job.
type directoryTable []*model.Job

func (directoryTable) Index() uint64                   { return 7 }
func (directoryTable) Settings() model.Settings        { return model.DefaultSettings() }
func (directoryTable) KeptDirectories(string) []uint64 { return []uint64{1, 2} }
func (t directoryTable) UploadsOn(string) []*model.Job { return slices.Clone(t) }

// add adds a job that has result files to upload. If state is JobRunning, the job has run "rc save"
// twice. Otherwise its last run has ended, and a nonzero unsaved means that the upload has failed.
func (t *directoryTable) add(state model.JobState, unsaved model.Unsaved) *model.Job {
	n := uint64(len(*t) + 1)
	w := &model.Work{Run: model.Run{Host: "a", Devices: []string{"a:gpu0"}, Lease: 100 + n, EndedAtMS: 1}, Unsaved: unsaved}
	if state == model.JobRunning {
		w.Run.EndedAtMS, w.Requested = 0, 2
	}
	j := &model.Job{Number: n, State: state, Work: w, JobSpec: model.JobSpec{Submitter: "ann", Results: []string{"out"}}}
	*t = append(*t, j)
	return j
}

func uploadedJobs(list wire.Directories) (numbers []uint64) {
	for _, u := range list.Uploads {
		numbers = append(numbers, u.Job)
	}
	return numbers
}

func TestUploadsAreListedByUrgency(t *testing.T) {
	var table directoryTable
	table.add(model.JobQueued, model.UnsavedNoRoom)
	table.add(model.JobSucceeded, 0)
	table.add(model.JobQueued, 0)
	saving := table.add(model.JobRunning, 0)
	saving.Bundle = &model.Bundle{ID: "submit"}

	list := DirectoriesOf(table, "a")
	if got, want := uploadedJobs(list), []uint64{4, 3, 2, 1}; !slices.Equal(got, want) {
		t.Fatalf("the uploads are those of the jobs %v, want %v", got, want)
	}
	want := wire.Upload{
		JobRef: model.JobRef{Job: 4, Lease: 104}, Directory: 4, Request: 2, Results: []string{"out"},
		Owner: saving.OwnerKey(), Account: saving.Account(), Device: "a:gpu0", Bundle: "submit",
	}
	if !reflect.DeepEqual(list.Uploads[0], want) {
		t.Errorf("the upload of rc save is %+v, want %+v", list.Uploads[0], want)
	}
	if list.Uploads[2].Failed || !list.Uploads[3].Failed || list.Index != 7 || len(list.Keep) != 2 {
		t.Errorf("got %+v, want the index and the directories of the table, and only the last upload as failed", list)
	}
}

func TestManyFinishedJobsDelayNoOtherUpload(t *testing.T) {
	var table directoryTable
	for range 3 * maxUploads {
		table.add(model.JobSucceeded, 0)
	}
	others := []*model.Job{table.add(model.JobRunning, 0), table.add(model.JobQueued, 0), table.add(model.JobQueued, model.UnsavedNoRoom)}

	listed := uploadedJobs(DirectoriesOf(table, "a"))
	if len(listed) != maxUploads+1 {
		t.Errorf("%d uploads are listed, want %d and the failed one", len(listed), maxUploads)
	}
	for _, j := range others {
		if !slices.Contains(listed, j.Number) {
			t.Errorf("the upload of job %d is not in %v", j.Number, listed)
		}
	}
}

func TestFailedUploadsDoNotExceedAMessage(t *testing.T) {
	var table directoryTable
	paths := slices.Repeat([]string{strings.Repeat("p", 1024)}, model.MaxResultPaths)
	for range 200 {
		table.add(model.JobQueued, model.UnsavedShareUsed).Results = paths
	}
	saving := table.add(model.JobRunning, 0)

	list := DirectoriesOf(table, "a")
	if size := len(codec.MustMarshal(wire.AgentMessage{Directories: &list})); size > wire.MaxAgentMessage {
		t.Errorf("the message has %d bytes, and the limit is %d", size, wire.MaxAgentMessage)
	}
	if listed := uploadedJobs(list); len(listed) < 2 || listed[0] != saving.Number {
		t.Errorf("the uploads are those of the jobs %v, want %d and some failed ones", listed, saving.Number)
	}
}

// rowTable is a JobTable that implements only Job and HostMayPause.
type rowTable struct {
	JobTable
	rows map[uint64]*model.Job
}

func (t rowTable) Job(number uint64) *model.Job { return t.rows[number] }
func (rowTable) ImageDigest(*model.Job) string  { return "" }
func (rowTable) AwaitsImage(*model.Job) bool    { return false }
func (rowTable) HostMayPause(j *model.Job) bool { return j.Submitter == "pausable" }

func TestAnOrderNamesTheDirectoryAndHowToFillIt(t *testing.T) {
	synced, reader := model.JobSpec{Bundle: &model.Bundle{}}, model.JobSpec{Resume: 1}
	failed := &model.Job{Number: 1, JobSpec: synced, Attempt: 1, Work: &model.Work{Reuses: true}}
	for name, c := range map[string]struct {
		job  model.Job
		want *wire.DirectoryOrder
	}{
		"no directory":     {model.Job{}, nil},
		"below the level":  {model.Job{JobSpec: synced}, nil},
		"first attempt":    {model.Job{JobSpec: synced, Work: &model.Work{}}, &wire.DirectoryOrder{Number: 5}},
		"pausable":         {model.Job{JobSpec: model.JobSpec{Bundle: synced.Bundle, Submitter: "pausable"}, Work: &model.Work{}}, &wire.DirectoryOrder{Number: 5, Pausable: true}},
		"with a source":    {model.Job{JobSpec: reader, Work: &model.Work{}}, &wire.DirectoryOrder{Number: 5, Layers: true}},
		"on another host":  {model.Job{JobSpec: synced, Attempt: 1, Work: &model.Work{}}, &wire.DirectoryOrder{Number: 5, Layers: true}},
		"on the same host": {model.Job{JobSpec: synced, Attempt: 1, Work: &model.Work{Reuses: true}}, &wire.DirectoryOrder{Number: 5, Reuse: true, Layers: true}},
		"second rank":      {model.Job{JobSpec: model.JobSpec{Bundle: synced.Bundle, Hosts: 2}, Array: 4, Rank: 1, Work: &model.Work{}}, &wire.DirectoryOrder{Number: 4}},
		"copy":             {model.Job{JobSpec: model.JobSpec{Kind: model.KindCopy, Files: true, Of: 1}}, &wire.DirectoryOrder{Number: 1}},
		"kept hold":        {model.Job{JobSpec: model.JobSpec{Kind: model.KindHold, Files: true}, HeldAfter: 1}, &wire.DirectoryOrder{Number: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			j := &c.job
			j.Number, j.Host = 5, "a"
			if got := workdirOf(rowTable{rows: map[uint64]*model.Job{1: failed, 5: j}}, j); !reflect.DeepEqual(got, c.want) {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

func (directoryTable) OldDirectories(string) (fallbacks, superseded []model.OldDirectory) {
	return nil, nil
}
