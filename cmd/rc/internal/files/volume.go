package files

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
	"rcd/internal/files/bundle"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// VolumeRequest selects parts of a volume on one host.
type VolumeRequest struct {
	Rank     *wire.Job // any job that used the volume; the copy runs under its account
	DeviceID string    // see stored.VolumeLocation
	filecopy.VolumeParts
}

// Volume lists a volume's current contents. It holds a file transfer open on each host until Pull
// or Close, so that listing and downloading share one transfer.
type Volume struct {
	model.Volume
	// Files are sorted, with the newest version of each path. Their paths are the mount point
	// followed by the path in the volume, as in out/a-12/j-13/log.
	Files    []File
	NotAdded bool  // see filecopy.Offer.NotAdded
	Unread   int   // files and directories that could not be listed
	Err      error // set if a host could not be listed
	// Inodes has the inode number of the volume's directory on each host that was listed.
	Inodes map[string]uint64

	open map[string]volumeCopy // by host
}

type volumeCopy struct {
	*client.OpenedCopy
	offer *filecopy.Offer
}

// OpenVolume lists a volume on each host in requests, which is keyed by host name. The caller must
// close the result.
func OpenVolume(ctx context.Context, c *client.Client, volume model.Volume, requests map[string]*VolumeRequest, o client.CopyOptions) *Volume {
	v := &Volume{Volume: volume, Inodes: map[string]uint64{}, open: map[string]volumeCopy{}}
	var all List
	o.Options.Silence = client.DefaultCopySilence
	for _, host := range slices.Sorted(maps.Keys(requests)) {
		request := requests[host]
		if o.JobID, o.DeviceID = request.Rank.ID, request.DeviceID; o.DeviceID != "" {
			o.JobID = ""
		}
		_, _, err := client.ResumeCopy(ctx, o, func() (string, filecopy.Result, error) {
			return "", filecopy.Result{}, v.connect(ctx, c, host, request.VolumeParts, o)
		})
		if err != nil {
			if v.Err == nil || !errors.Is(err, filecopy.ErrNotFound) { // a missing directory must not hide a failure
				v.Err = fmt.Errorf("cannot read volume %q on %s: %w", v.Path, host, err)
			}
			continue
		}
		offer := v.open[host].offer
		v.NotAdded = v.NotAdded || offer.NotAdded()
		v.Unread += offer.Unread()
		v.Inodes[host] = offer.Inode()
		for f := range offer.Files() {
			if f.Modified.IsZero() {
				f.Modified = request.Rank.SubmittedAt
			}
			// Marking every file as received makes merge choose the newest version.
			all.Files = append(all.Files, File{
				Path: v.Path + "/" + f.Path, Bytes: f.Size, Modified: f.Modified, Target: f.Target, Mode: f.Mode,
				Place: Place{Host: host, rank: request.Rank}, received: true,
			})
		}
	}
	if len(v.open) > 1 {
		all.merge()
	}
	v.Files = all.Files
	return v
}

func (v *Volume) connect(ctx context.Context, c *client.Client, host string, q filecopy.VolumeParts, o client.CopyOptions) error {
	opened, err := c.OpenCopy(ctx, o)
	if err != nil {
		return err
	}
	offer, err := filecopy.RequestVolume(ctx, opened, v.Dir, q, o.Options)
	if err != nil {
		return opened.Explain(ctx, err)
	}
	v.open[host] = volumeCopy{opened, offer}
	return nil
}

// IsLocal reports whether the volume and the local directory dir are the same directory. It returns
// false if dir is nil.
func (v *Volume) IsLocal(dir fs.FileInfo) bool {
	for _, each := range v.open {
		if dir != nil && each.offer.IsLocal(dir) {
			return true
		}
	}
	return false
}

// Pull downloads the wanted regular files into the directory to, which corresponds to the volume's
// root. It may be called only once, and sets only Done and Sent in progress reports.
func (v *Volume) Pull(ctx context.Context, wanted []File, to string, o filecopy.Options) error {
	byHost := map[string]map[string]bool{}
	for _, f := range wanted {
		if byHost[f.Host] == nil {
			byHost[f.Host] = map[string]bool{}
		}
		byHost[f.Host][strings.TrimPrefix(f.Path, v.Path+"/")] = true
	}
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	var done, sent int64
	report := o.Progress
	o.Silence = client.DefaultCopySilence
	o.Progress = func(p filecopy.Progress) { report(filecopy.Progress{Done: done + p.Done, Sent: sent + p.Sent}) }
	for host, paths := range byHost {
		from := v.open[host]
		delete(v.open, host)
		from.offer.Select(func(name string) bool { return paths[name] })
		result, err := filecopy.PullOffers(ctx, []*filecopy.Offer{from.offer}, ".", to, o)
		if err != nil {
			return from.Explain(ctx, err)
		}
		done += result.Bytes
		sent += result.Sent
	}
	return nil
}

// Close finishes the file transfers that Pull did not use.
func (v *Volume) Close() {
	for _, each := range v.open {
		each.offer.Finish()
	}
	clear(v.open)
}

// volumeListings maps the ID of an array member to a listing that it shares with the other members on
// its host. The listings are closed, so Pull cannot use them.
type volumeListings map[string]*Volume

// volumeRequests returns what to ask each host in order to list a job's path inside a volume.
func volumeRequests(ctx context.Context, view *wire.JobView, name string, locate stored.VolumeLocator) (map[string]*VolumeRequest, error) {
	volume, _ := view.Job.Volumes.At(name)
	inside := stored.InVolume(&view.Job, volume, name)
	requests := map[string]*VolumeRequest{}
	for _, rank := range stored.Ranks(view) {
		at, err := locate(ctx, &rank, volume)
		if err != nil {
			return nil, err
		}
		requests[at.Host] = &VolumeRequest{&rank, at.DeviceID, filecopy.VolumeParts{Named: [][]byte{[]byte(inside)}}}
	}
	return requests, nil
}

// prefetchVolumes lists the members' paths with one transfer job for each host, if q.Path is in a
// volume. The members of an array have the same volumes.
func (r *reader) prefetchVolumes(ctx context.Context, views []*wire.JobView, q Query) {
	byHost, membersOn := map[string]*VolumeRequest{}, map[string][]string{}
	for _, view := range views {
		if _, inVolume := view.Job.Volumes.At(q.Path); !inVolume || q.Saved || view.Job.Hosts > 1 || checkJob(&view.Job) != nil {
			continue
		}
		requests, _ := volumeRequests(ctx, view, q.Path, q.LocateVolume) // addVolume reports the error
		for host, request := range requests {
			membersOn[host] = append(membersOn[host], view.Job.ID)
			if all := byHost[host]; all == nil {
				byHost[host] = request
			} else if !bytes.Equal(all.Named[0], request.Named[0]) { // only an output volume has a directory for each member
				all.Named = append(all.Named, request.Named...)
			}
		}
	}
	r.volumes = volumeListings{}
	for host, request := range byHost {
		volume, _ := request.Rank.Volumes.At(q.Path)
		v := OpenVolume(ctx, r.Client, volume, map[string]*VolumeRequest{host: request}, client.CopyOptions{})
		v.Close()
		slices.SortFunc(v.Files, func(a, b File) int { return bundle.ComparePaths([]byte(a.Path), []byte(b.Path)) })
		// Any other failure may concern only some of the paths, so each member then lists its own.
		failsAll := failure.HasCode(v.Err, codeHostSilent) || errors.Is(v.Err, filecopy.ErrNotFound)
		if failsAll || (v.Err == nil && v.Unread == 0) {
			for _, id := range membersOn[host] {
				r.volumes[id] = v
			}
		}
	}
}

// partAt returns the files below top from the listing that prefetchVolumes made for a job. It returns nil
// if there is no such listing.
func (r *reader) partAt(top string, view *wire.JobView) *Volume {
	all := r.volumes[view.Job.ID]
	if all == nil {
		return nil
	}
	part := &Volume{Volume: all.Volume, Err: all.Err}
	first, _ := slices.BinarySearchFunc(all.Files, []byte(top), func(f File, top []byte) int { return bundle.ComparePaths([]byte(f.Path), top) })
	for _, f := range all.Files[first:] {
		if !slashpath.Within(f.Path, top) {
			break
		}
		f.rank = &view.Job
		part.Files = append(part.Files, f)
	}
	return part
}

// addVolume adds the current files at l.path, which must be inside a volume. It reports their paths
// as the job sees them.
func (l *List) addVolume(ctx context.Context, c *reader, view *wire.JobView) error {
	volume, _ := l.job.Volumes.At(l.path)
	top := path.Join(volume.Path, stored.InVolume(l.job, volume, l.path))
	v := c.partAt(top, view)
	if v == nil {
		requests, err := volumeRequests(ctx, view, l.path, l.locateVolume)
		if err != nil {
			return err
		}
		v = OpenVolume(ctx, c.Client, volume, requests, client.CopyOptions{})
		defer v.Close()
	}
	if errors.Is(v.Err, filecopy.ErrNotFound) {
		return failure.NotFound(v.Err.Error())
	}
	if v.Unread > 0 {
		text := fmt.Sprintf("the job's account cannot read %s in volume %q", textfmt.Count(v.Unread, "path"), v.Path)
		l.warn(text, sharedWarning{l.ID, text})
	}
	for _, f := range v.Files {
		if rest, found := strings.CutPrefix(f.Path, top); found && !f.Mode.IsDir() {
			l.add(bundle.Entry{Path: []byte(l.path + rest), Size: f.Bytes, Modified: f.Modified.UnixNano(), Target: []byte(f.Target)}, f.Place)
		}
	}
	return v.Err
}

// omitVolumes removes the files and deletions that are hidden by the job's volume mounts.
func (l *List) omitVolumes() {
	hidden := func(name string) bool {
		_, found := l.job.Volumes.At(name)
		return found
	}
	l.Files = slices.DeleteFunc(l.Files, func(f File) bool { return hidden(f.Path) })
	l.Deleted = slices.DeleteFunc(l.Deleted, hidden)
}

// VolumeHint returns a sentence about the volume that the list shows or omits, or "".
func (l *List) VolumeHint() string {
	if v, found := l.volumes.At(l.path); found {
		return fmt.Sprintf("these are the current contents of volume %q, which other jobs may have changed", v.Path)
	}
	var commands []string
	for _, v := range l.volumes {
		if v.Mode != model.VolumeReadOnly && v.InProject() && slashpath.WithinRelative(v.Path, l.path) {
			commands = append(commands, "rc files "+l.ID+" "+textfmt.ShellWord(v.Path))
		}
	}
	if len(commands) == 0 {
		return ""
	}
	return "files in volumes are not included. List them: " + strings.Join(commands, "; ")
}

// NotInVolume returns the error for a path that matches no files in volume v. id is the job ID or
// array ID.
func NotInVolume(id string, v model.Volume, name string) error {
	return failure.NotFound(fmt.Sprintf("volume %q has no files at %.100q; name a file or a directory, not a pattern", v.Path, name),
		suggest.RC("List", "files", id, v.Path))
}
