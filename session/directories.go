package session

import (
	"reflect"

	"rcd/internal/codec"
	"rcd/model"
	"rcd/wire"
)

// Limits of wire.Directories.Uploads. The next ones follow when these are reported.
const (
	maxUploads     = 32 // of those that have not failed
	maxUploadBytes = wire.MaxAgentMessage / 2
)

// DirectoryBackend is a Backend that knows what the lease table needs of the directories of a host.
type DirectoryBackend interface {
	// Directories returns false, like Backend.Desired, if the lease table belongs to another epoch.
	Directories(host string, term uint64) (list wire.Directories, known bool)
}

// DirectoryHandler is a Handler that receives each wire.Directories of the leader. It must not block.
type DirectoryHandler interface {
	Directories(wire.Directories)
}

// DirectoryTable is the view of the lease table that DirectoriesOf reads.
type DirectoryTable interface {
	Index() uint64
	Settings() model.Settings
	KeptDirectories(host string) []uint64
	UploadsOn(host string) []*model.Job
}

// oldDirectoryTable is a DirectoryTable that knows the directories of earlier attempts.
type oldDirectoryTable interface {
	OldDirectories(host string) (fallbacks, superseded []model.OldDirectory)
}

// DirectoriesOf returns the message for a host, without its generation.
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
	for _, j := range jobs {
		if j.WantsSave() {
			add(j, model.PartPaths)
		} else if j.WantsSavedRest() {
			add(j, model.PartRest)
		}
	}
	// A job that waits in the queue comes before those that have ended.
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

// workdirOf returns wire.StartJob.Workdir.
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

// isLastResort reports whether any rank of a job has model.Work.LastResort. A rank loses its mark when it starts, and
// gets no new one while another rank still has its own.
func isLastResort(view JobTable, j *model.Job) bool {
	for rank := range uint64(max(j.Hosts, 1)) {
		if each := view.Job(j.FirstRank() + rank); each != nil && each.Work != nil && each.Work.LastResort {
			return true
		}
	}
	return false
}

// sendDirectories sends the list of the host if it has changed, or an outcome was acknowledged since the last.
func (s *controlSession) sendDirectories(role Role) error {
	backend, ok := s.hub.backend.(DirectoryBackend)
	if !ok || s.hello.Protocol < model.ProtocolResults {
		return nil
	}
	due := s.listDue.Swap(false) // first, so that the list is not older than the outcome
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

// sameOrders reports whether two lists differ only in their age.
func sameOrders(a, b wire.Directories) bool {
	a.Generation, a.Index = b.Generation, b.Index
	return reflect.DeepEqual(a, b)
}

// handleDirectories passes a list to the host, unless a newer leader is known.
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
