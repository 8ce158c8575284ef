package api

import (
	"bufio"
	"context"
	"io"
	"slices"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/internal/codec"
	"rcd/internal/files/bundle"
	"rcd/internal/net/progress"
	"rcd/model"
	"rcd/wire"
)

// The sources of a page of results are the hosts and the controllers' store. A source that fails
// leaves its answers empty, and the client finds the reason with the requests for a single job.

// pageHosts groups jobs by the host to ask. Jobs for which no host can be asked get an empty answer
// or a refusal.
func (v *view) pageHosts(jobs []*pageJob) map[string][]*pageJob {
	byHost := map[string][]*pageJob{}
	for _, j := range jobs {
		if !j.asksHost() {
			continue
		}
		j.answer.Host = &wire.HostFiles{}
		if !hasFinalDirectory(j.job) {
			continue
		}
		host, result := v.CheckDownload(j.job)
		if refused := rejected(result); refused != nil {
			j.answer.Host.Refused = new(refused.body())
			continue
		}
		// At a lower feature level, only a copy job leaves an entry in the audit log.
		if v.FeatureLevel() >= command.LevelResultsRead {
			byHost[host] = append(byHost[host], j)
		}
	}
	return byHost
}

// hasFinalDirectory reports whether a job has ended after it ran in a directory of its own.
func hasFinalDirectory(j *model.Job) bool {
	ownDirectory := j.Kind == model.KindJob && j.HasDirectory()
	return ownDirectory && j.State.Terminal() && !j.WorkState().Run.IsZero()
}

func countListings(jobs []*pageJob) (n int64) {
	for _, j := range jobs {
		if j.List {
			n++
		}
	}
	return n
}

// maxDirectoryOverhead bounds the size of a wire.DirectoryFiles without its listing and files.
const maxDirectoryOverhead = 1 << 10

// askHost fills in one host's answers for its jobs. room limits the listings and small files.
func (s *server) askHost(ctx context.Context, host string, jobs []*pageJob, room int64) {
	order, limit := wire.PageOrder{Room: room}, room
	for _, j := range jobs {
		order.Directories = append(order.Directories, wire.DirectoryQuery{
			Directory: j.job.DirectoryNumber(host), Owner: j.job.OwnerKey(), Lease: j.job.WorkState().Run.Lease,
			List: j.List, Small: j.Small, Files: j.Files,
		})
		limit += maxDirectoryOverhead
		for _, f := range j.Files {
			limit += f.Size + int64(len(f.Path)) + wire.PageOverhead
		}
	}
	ctx, cancel := progress.WithTimeout(ctx, hostTimeout)
	defer cancel()
	there := *jobs[0].job
	there.Host = host
	conn, err := s.backend.Attach(ctx, &there, 0, wire.StreamOpen{Job: there.ID(), Page: true})
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if codec.WriteMessage(conn, order, wire.MaxPageOrder) != nil {
		return
	}
	in := bufio.NewReader(progress.Reader(io.LimitReader(conn, limit), func(int) { progress.Report(ctx) }))
	for _, j := range jobs {
		var answer wire.DirectoryFiles
		if err := codec.ReadMessage(in, &answer, int(limit)); err != nil {
			s.Logger.Debug("a host has not finished a page of results", "host", host, "job", j.job.Number, "err", err)
			return
		}
		answer.Found.Refused = nil // refusals must come from the lease table
		*j.answer.Host, j.hostFull = answer.Found, answer.Full
	}
}

// addStoredObjects adds the objects of each job's layer, and the named ones, up to size bytes.
func (s *server) addStoredObjects(ctx context.Context, v *view, who auth.Identity, jobs []*pageJob, size int64) {
	// The store requests a missing object from the other controllers, which may not respond.
	ctx, cancel := progress.WithTimeout(ctx, hostTimeout)
	defer cancel()
	room := wire.NewPageRoom(size)
	for _, j := range jobs {
		o := storedObjects{pageJob: j, store: s.backend, room: &room}
		if j.answer.Layer != nil {
			o.addLayer(ctx, j.answer.Layer)
		}
		for _, named := range j.Objects {
			isOf := func(rank *model.Job) bool { return v.mayReadBundle(who, j.job, rank, named.Bundle) }
			sum, err := bundle.ParseSum(named.Sum)
			if err == nil && slices.ContainsFunc(v.Ranks(j.job), isOf) {
				o.add(ctx, named.Bundle, sum)
			}
		}
	}
}

// storedObjects reads the stored objects of one job in a page.
type storedObjects struct {
	*pageJob
	store BundleBackend
	room  *wire.PageRoom
}

// addLayer adds the manifests and lists of a layer, and with Small the data of its small bundles.
func (o storedObjects) addLayer(ctx context.Context, layer *model.Layer) {
	smallLeft := int64(wire.MaxSmallBytes)
	for _, part := range layer.Parts {
		id, err := bundle.ParseSum(part.Bundle)
		if err != nil { // only a host has this part
			continue
		}
		manifest, err := bundle.DecodeManifest(o.add(ctx, part.Bundle, id))
		if err != nil || sizeOfRefs(manifest.Lists) > wire.MaxPageListing {
			continue
		}
		for _, list := range manifest.Lists {
			o.add(ctx, part.Bundle, list.Sum)
		}
		size := sizeOfRefs(manifest.Data)
		if !o.Small || size > smallLeft || !o.room.TakeSmall(size+int64(len(manifest.Data))*wire.PageOverhead) {
			continue
		}
		smallLeft -= size
		for _, data := range manifest.Data {
			o.keep(data.Sum, o.read(ctx, part.Bundle, data.Sum))
		}
	}
}

func sizeOfRefs(refs []bundle.Ref) (size int64) {
	for _, ref := range refs {
		size += ref.Size
	}
	return size
}

// add adds an object if it fits, and returns it. It returns nil otherwise.
func (o storedObjects) add(ctx context.Context, bundleID string, sum bundle.Sum) []byte {
	if o.storedFull {
		return nil
	}
	object := o.read(ctx, bundleID, sum)
	if o.storedFull = object != nil && !o.room.Take(int64(len(object))+wire.PageOverhead); o.storedFull {
		return nil
	}
	o.keep(sum, object)
	return object
}

// read returns an object, or nil after any error.
func (o storedObjects) read(ctx context.Context, bundleID string, sum bundle.Sum) []byte {
	id, err := bundle.ParseSum(bundleID)
	if err != nil || ctx.Err() != nil {
		return nil
	}
	object, err := o.store.BundleObject(ctx, o.job.OwnerKey(), id, sum)
	if err != nil {
		return nil
	}
	progress.Report(ctx)
	return object
}

func (o storedObjects) keep(sum bundle.Sum, object []byte) {
	if object == nil {
		return
	}
	if o.answer.Objects == nil {
		o.answer.Objects = map[string][]byte{}
	}
	o.answer.Objects[sum.String()] = object
}
