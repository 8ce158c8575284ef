package session

import (
	"reflect"

	"rcd/internal/codec"
	"rcd/model"
	"rcd/wire"
)

// These constants limit the number and total encoded size of the requests to upload job results
// that the leader sends to a host in one message. The remaining uploads are requested after the
// host has reported on the earlier ones.
const (
	maxUploads     = 32 // uploads for "rc save" and retries of failed uploads may exceed this
	maxUploadBytes = wire.MaxAgentMessage / 2
)

// DirectoryTable is the part of the cluster state that DirectoriesOf reads.
type DirectoryTable interface {
	Index() uint64
	Settings() model.Settings
	KeptDirectories(host string) []uint64
	UploadsOn(host string) []*model.Job
	// OldDirectories lists the directories that restarted jobs have left on a host. A job may still
	// resume from one of the fallbacks if its current host is lost.
	OldDirectories(host string) (fallbacks, superseded []model.OldDirectory)
}

// DirectoriesOf builds the message that tells a host which job directories to retain and which
// results to upload. The caller must set its Generation.
func DirectoriesOf(view DirectoryTable, host string) wire.Directories {
	list := wire.Directories{Index: view.Index(), Keep: view.KeptDirectories(host)}
	list.MaxBytes, _ = view.Settings().BundleLimits()
	list.Fallbacks, list.Superseded = view.OldDirectories(host)
	jobs, bytes := view.UploadsOn(host), 0
	add := func(j *model.Job, part model.Part) {
		u := uploadOf(j, part)
		if bytes += len(codec.MustMarshal(u)); bytes <= maxUploadBytes {
			list.Uploads = append(list.Uploads, u)
		}
	}
	// Add uploads in priority order. First come running jobs that are waiting in "rc save".
	// PartPaths is the files in a job's --results paths, and PartRest is the other files that it
	// wrote.
	for _, j := range jobs {
		if j.WantsSave() {
			add(j, model.PartPaths)
		} else if j.WantsSavedRest() {
			add(j, model.PartRest)
		}
	}
	// Next come the results of runs that have ended, first for jobs that will run again, and then
	// for jobs that are finished for good.
	for _, ended := range []bool{false, true} {
		for _, j := range jobs {
			switch {
			case j.State.Terminal() != ended || len(list.Uploads) >= maxUploads:
			case j.Uploading():
				add(j, model.PartPaths)
			case j.Storing():
				add(j, model.PartRest)
			}
		}
	}
	// Retries of failed uploads use the remaining space in the message.
	for _, j := range jobs {
		if j.WantsUpload() && !j.Uploading() && bytes <= maxUploadBytes {
			add(j, model.PartPaths)
		}
		if j.WantsRest() && !j.Storing() && bytes <= maxUploadBytes {
			add(j, model.PartRest)
		}
	}
	return list
}

func uploadOf(j *model.Job, part model.Part) wire.Upload {
	run := j.Work.Run
	u := wire.Upload{
		JobRef: model.JobRef{Job: j.Number, Lease: run.Lease}, Directory: j.DirectoryNumber(run.Host), Results: j.Results,
		Owner: j.OwnerKey(), Account: j.Account(), Device: run.Devices[0], Failed: j.Work.Unsaved != 0,
		Part: part, Served: run.Served,
	}
	if part == model.PartRest {
		u.Failed = j.Work.RestUnsaved != 0
	}
	if j.WantsSave() {
		u.Request = j.Work.Requested
	} else if j.WantsSavedRest() {
		u.Request = j.Work.RestRequest
	}
	if j.Bundle != nil {
		u.Bundle = j.Bundle.ID
	}
	return u
}

// workdirOf returns the part of a start instruction that tells the host which directory to run j in
// and how to fill it (wire.StartJob.Workdir), or nil if j uses no job directory.
func workdirOf(view JobTable, j *model.Job) *wire.DirectoryOrder {
	of := view.Job(j.DirectoryJob())
	if !j.HasDirectory() || of == nil || of.Work == nil {
		return nil
	}
	order := &wire.DirectoryOrder{Number: of.DirectoryNumber(j.Host), KeepsAll: of.KeepsAll, Pausable: view.HostMayPause(j)}
	if of == j {
		order.Reuse, order.Layers = j.Work.Reuses, j.HasSources() || j.Attempt > 0
	} else if j.Kind == model.KindCopy {
		order.Reuse = of.Work.Run.Host == j.Host && of.Phase().Step != model.StepAwaitingFiles
	}
	return order
}

// sendDirectories tells the host which job directories to retain and which results to upload. It
// does so if that list has changed, or if the leader has acknowledged the end of a job since the
// last send.
func (s *controlSession) sendDirectories(role Role) error {
	// Clear the flag before reading the list, so that the list reflects every job exit that was
	// acknowledged so far.
	due := s.listDue.Swap(false)
	list, known := s.hub.backend.Directories(s.hello.Host, role.Term)
	if !known {
		return nil
	}
	if last := s.lastList; last != nil && !due && sameOrders(*last, list) {
		return nil
	}
	list.Generation = role.Generation
	s.lastList = &list
	return s.out.send(wire.AgentMessage{Directories: &list})
}

// sameOrders reports whether two lists give a host the same instructions. It ignores Generation and
// Index, which only identify the version of the cluster state.
func sameOrders(a, b wire.Directories) bool {
	a.Generation, a.Index = b.Generation, b.Index
	return reflect.DeepEqual(a, b)
}

// handleDirectories passes the leader's list of directories to retain and results to upload on to
// the agent's handler. It returns an error for a list from a former leader.
func (s *linkSession) handleDirectories(list wire.Directories) error {
	if !s.welcomed {
		return nil
	}
	if err := s.link.observe(list.Generation, s.welcome.Term, list.Index); err != nil {
		return err
	}
	s.link.handler.Directories(list)
	return nil
}
