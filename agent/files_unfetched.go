package agent

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"rcd/agent/workdir"
	"rcd/wire"
)

const (
	// directoriesPerFrame keeps a frame below wire.MaxFramePayload, even with long user names and paths.
	directoriesPerFrame = 64
	// scanWait is how long a request waits for the directories' sizes. The leader waits 3 s for
	// the response.
	scanWait = 2 * time.Second
	// frameWait limits the write of one frame. It exceeds the leader's 3 s, so that the leader decides
	// when a host is too slow.
	frameWait = 10 * time.Second
)

// serveUnfetched lists the unfetched directories, or marks one as fetched. Listing writes no files,
// so it works on a full disk.
func (a *agent) serveUnfetched(ctx context.Context, conn net.Conn, order wire.UnfetchedOrder) {
	defer func() { _ = conn.Close() }()
	if order.Fetched != "" {
		if err := a.files.MarkServedFetched(order); err != nil && !errors.Is(err, workdir.ErrDeleted) {
			a.log.Warn("failed to record that the results of a job were fetched", "job", order.Directory, "err", err)
		}
		return
	}
	var dirs []wire.HostDirectory
	state := wire.InventoryComplete
	scan := a.files.ScanUnfetched(a.ctx, &a.wait)
	select {
	case <-scan.Done:
		dirs = selectDirectories(scan.Dirs, order, a.table().Cluster)
	case <-time.After(scanWait):
		state = wire.InventoryMeasuring
	case <-ctx.Done():
		return
	}
	if a.ctx.Err() != nil { // the scan is incomplete
		return
	}
	if len(dirs) > wire.MaxHostUnfetched {
		dirs, state = dirs[:wire.MaxHostUnfetched], wire.InventoryPartial
	}
	send := func(reply wire.UnfetchedReply) error {
		_ = conn.SetWriteDeadline(time.Now().Add(frameWait))
		return wire.WriteFrame(conn, wire.UnfetchedFrame(reply))
	}
	for chunk := range slices.Chunk(dirs, directoriesPerFrame) {
		if send(wire.UnfetchedReply{Directories: chunk}) != nil {
			return
		}
	}
	_ = send(wire.UnfetchedReply{State: state}) // the reader may be gone
}

// selectDirectories describes the directories that match an order, largest first.
func selectDirectories(all []workdir.Unfetched, order wire.UnfetchedOrder, cluster string) (dirs []wire.HostDirectory) {
	for _, u := range all {
		dir := wire.HostDirectory{
			Directory: u.Directory, Lease: u.Lease, Owner: u.Owner, Submitter: u.Submitter, Bytes: u.Size.Bytes,
			AgeMS: time.Since(u.Ended).Milliseconds(), InUse: u.Needed, SetAside: u.SetAside, OnlyRest: u.OnlyRest,
			OtherCluster: cmp.Or(u.Cluster, cluster) != cluster, Path: u.Path,
		}
		if dir.OtherCluster {
			dir.Owner = "" // a user of that cluster may have had the same name
		}
		ofOwner := dir.Owner != "" && dir.Owner == order.Owner
		ofSubmitter := dir.Submitter != "" && dir.Submitter == order.Submitter
		ofJob := order.Directory == 0 || order.Directory == dir.Directory
		if ofJob && (order.AllUsers || ofOwner || ofSubmitter) {
			dirs = append(dirs, dir)
		}
	}
	slices.SortStableFunc(dirs, func(a, b wire.HostDirectory) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return dirs
}
