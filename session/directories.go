package session

import (
	"reflect"

	"rcd/internal/codec"
	"rcd/model"
	"rcd/wire"
)

// These constants limit how many result uploads the leader requests from a host in one message.
// Uploads that do not fit are requested after the host reports on the earlier ones.
const (
	maxUploads     = 32 // does not restrict rc save requests or retries of failed uploads
	maxUploadBytes = wire.MaxAgentMessage / 2
)

// DirectoryBackend is an optional Backend interface that lists the job directories that a host must
// retain and the results that it must upload.
type DirectoryBackend interface {
	// Directories returns false, like Backend.Desired, if this controller's cluster state belongs
	// to a different leader's term.
	Directories(host string, term uint64) (list wire.Directories, known bool)
}

// DirectoryHandler is an optional Handler interface that receives the leader's directory lists. It
// must not block.
type DirectoryHandler interface {
	Directories(wire.Directories)
}

// DirectoryTable is the part of the cluster state that DirectoriesOf reads.
type DirectoryTable interface {
	Index() uint64
	Settings() model.Settings
	KeptDirectories(host string) []uint64
	UploadsOn(host string) []*model.Job
}

// oldDirectoryTable is an optional DirectoryTable interface that lists the directories left by
// earlier job attempts.
type oldDirectoryTable interface {
	OldDirectories(host string) (fallbacks, superseded []model.OldDirectory)
}

// DirectoriesOf builds the message that tells a host which job directories to retain and which
// results to upload. The caller must set its Generation.
func DirectoriesOf(view DirectoryTable, host string) wire.Directories {
	list := wire.Directories{Index: view.Index(), Keep: view.KeptDirectories(host)}
	list.MaxBytes, _ = view.Settings().BundleLimits()
	if old, ok := view.(oldDirectoryTable); ok {
		list.Fallbacks, list.Superseded = old.OldDirectories(host)
	}
	jobs, bytes := view.UploadsOn(host), 0
	add := func(j *model.Job, part model.Part) {
		u := uploadOf(j, part)
		if bytes += len(codec.MustMarshal(u)); bytes <= maxUploadBytes {
			list.Uploads = append(list.Uploads, u)
		}
	}
	// Uploads are added in priority order, starting with rc save requests.
	for _, j := range jobs {
		if j.WantsSave() {
			add(j, model.PartPaths)
		} else if j.WantsSavedRest() {
			add(j, model.PartRest)
		}
	}
	// Next come finished attempts. Requeued jobs take priority over jobs that have ended.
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

// workdirOf returns the job directory instructions for wire.StartJob.Workdir, or nil if j uses no
// job directory.
func workdirOf(view JobTable, j *model.Job) *wire.DirectoryOrder {
	of := view.Job(j.DirectoryJob())
	if !j.HasDirectory() || of == nil || of.Work == nil {
		return nil
	}
	order := &wire.DirectoryOrder{Number: of.DirectoryNumber(j.Host), KeepsAll: of.KeepsAll, LastResort: isLastResort(view, of)}
	if of == j {
		order.Reuse, order.Layers = j.Work.Reuses, j.HasSources() || j.Attempt > 0
	} else if j.Kind == model.KindCopy {
		order.Reuse = of.Work.Run.Host == j.Host && of.Phase().Step != model.StepAwaitingFiles
	}
	return order
}

// isLastResort reports whether a host may make room for j by deleting result files that have no
// other copy (model.Work.LastResort). It checks the flag of every rank (one host's part of a
// multi-node job), because a rank's flag is cleared when it starts and is not set again while
// another rank is still flagged.
func isLastResort(view JobTable, j *model.Job) bool {
	for rank := range uint64(max(j.Hosts, 1)) {
		if each := view.Job(j.FirstRank() + rank); each != nil && each.Work != nil && each.Work.LastResort {
			return true
		}
	}
	return false
}

// sendDirectories tells the host which job directories to retain and which results to upload. It
// does so if that list has changed, or if the leader has acknowledged the end of a job since the
// last send.
func (s *controlSession) sendDirectories(role Role) error {
	backend, ok := s.hub.backend.(DirectoryBackend)
	if !ok || s.hello.Protocol < model.ProtocolResults {
		return nil
	}
	due := s.listDue.Swap(false) // before reading the list, so that the list reflects the outcome
	list, known := backend.Directories(s.hello.Host, role.Term)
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

// sameOrders reports whether two lists are equal apart from Generation and Index.
func sameOrders(a, b wire.Directories) bool {
	a.Generation, a.Index = b.Generation, b.Index
	return reflect.DeepEqual(a, b)
}

// handleDirectories passes a directory list to the agent's handler. It rejects lists from a former
// leader.
func (s *linkSession) handleDirectories(list wire.Directories) error {
	handler, ok := s.link.handler.(DirectoryHandler)
	if !ok || !s.welcomed {
		return nil
	}
	if err := s.link.observe(list.Generation, s.welcome.Term, list.Index); err != nil {
		return err
	}
	handler.Directories(list)
	return nil
}
