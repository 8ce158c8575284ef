package api

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"path"
	"slices"
	"sync"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/logtext"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// A volume is a persistent directory on a host that jobs mount. The cluster has no registry of
// volumes, so the leader asks the hosts directly. Listing and deleting volumes therefore need
// neither a Raft log entry nor a job, either of which can fail on a full disk.

const (
	// maxUserBytes limits the size of the list of user names that is sent to a host
	// (wire.VolumesOrder.Users), which must fit into one protocol frame.
	maxUserBytes = wire.MaxFramePayload / 2
)

func (s *server) volumeRoutes() []route {
	return []route{{
		pattern: "POST /v1/volumes:list", role: model.RoleClient, write: change(s.listVolumes), unlogged: true, class: bulk,
		summary: "List your volumes on the hosts, or every user's for an administrator. It changes nothing. Unless a host's state is complete, the host may have more volumes.",
		request: wire.VolumesRequest{}, optional: true, response: wire.VolumeInventory{},
		codes: []command.Code{wire.CodeNotFound},
	}, {
		pattern: "POST /v1/hosts/{id}/volumes/delete", role: model.RoleClient, write: change(s.deleteVolume), unlogged: true,
		summary: "Permanently delete a volume's directory on a host. Only for its owner and for administrators. The request is idempotent.",
		request: wire.DeleteVolumeRequest{}, response: wire.VolumeDeletion{},
		codes: []command.Code{wire.CodeNotFound, wire.CodeVolumeInUse},
	}, {
		pattern: "POST /v1/hosts/{id}/volumes/audit", role: model.RoleClient, write: change(s.auditClearing), unlogged: true,
		summary: "Record in the audit log that you delete files in one of your volumes, as rc volume clear does. It deletes nothing.",
		request: wire.VolumeClearing{}, status: http.StatusNoContent,
		codes: []command.Code{wire.CodeNotFound},
	}, {
		pattern: "GET /v1/volumes:uses", role: model.RoleClient, show: (*view).listVolumeUses,
		summary: "List the services and unfinished jobs that mount a volume. Those of other users are included only for the volume's owner and for administrators.",
		query: []parameter{
			{"dir", "directory of the volume, as in a job's volumes (required)", ""},
			{"hosts", "comma-separated hosts that have the directory (default: all); ignored for a volume that rc has created, because hosts can share a home", ""},
			{"submitter", "your name, if your token has none", ""},
		},
		response: wire.VolumeUses{},
	}}
}

func (s *server) listVolumes(ctx context.Context, c *call, in wire.VolumesRequest) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	if err := takeSlot(ctx); err != nil {
		return nil, err
	}
	c.index = v.Index()
	order, err := v.volumesOrder(c.who, in.Submitter, in.AllUsers)
	if err != nil {
		return nil, err
	}
	agents := v.Agents()
	if in.Host != "" {
		if agents = []*model.Agent{v.Agent(in.Host)}; agents[0] == nil {
			return nil, noSuchVolumeHost(in.Host)
		}
	}
	releaseSlot(ctx, len(agents)*hostRequestBytes)
	out, errs := wire.VolumeInventory{Hosts: make([]wire.HostVolumes, len(agents))}, make([]error, len(agents))
	var requests sync.WaitGroup
	for i, a := range agents {
		requests.Go(func() { out.Hosts[i], errs[i] = s.volumesOnHost(ctx, v, c.who, a.Host, order) })
	}
	requests.Wait()
	if err := errors.Join(errs...); errors.Is(err, raftnode.ErrNotLeader) {
		return nil, err
	}
	// An unresponsive host may have used up the deadline of ctx, but the listing is still valid.
	if err := takeSlot(context.WithoutCancel(ctx)); err != nil {
		return nil, err
	}
	references := v.volumeReferences()
	var recorded map[string][]wire.RecordedVolume
	if in.AllUsers {
		recorded = v.recordedVolumes()
	}
	for i, a := range agents {
		host := &out.Hosts[i]
		host.Host, host.Volumes = a.Host, append([]wire.StoredVolume{}, host.Volumes...)
		host.Recorded = unlisted(recorded[a.Host], host)
		for k, volume := range host.Volumes {
			host.Volumes[k].LastUsedAt = volume.LastUsedAt.UTC()
			if volume.Size != nil {
				volume.Size.MeasuredAt = volume.Size.MeasuredAt.UTC()
			}
			if stored, ok := volumedir.ParseStored(volume.Dir); ok {
				host.Volumes[k].UsedBy = references.usersOf(stored, a.Host)
			}
		}
	}
	return out, nil
}

// volumesOnHost lists the volumes on one host. The listing is usable even if the error is not nil:
// its state then says that the host is unreachable.
func (s *server) volumesOnHost(ctx context.Context, v *view, who auth.Identity, host string, order wire.VolumesOrder) (wire.HostVolumes, error) {
	if v.barsClaimedName(who, host) {
		return wire.HostVolumes{State: wire.InventoryDenied, Message: msgClaimedName}, nil
	}
	reply, err := s.orderVolumes(ctx, v, host, order)
	if err != nil {
		return wire.HostVolumes{State: wire.InventoryHostAway, Message: msgVolumesHostAway}, err
	}
	return reply.Listing, nil
}

const (
	msgClaimedName     = "the host belongs to a group that does not allow guests, and this token does not prove who you are; log in with your own token"
	msgVolumesHostAway = "the host is unreachable; try again when it is back. See: rc hosts"
)

func (s *server) deleteVolume(ctx context.Context, c *call, in wire.DeleteVolumeRequest) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	c.index = v.Index()
	host := c.target
	stored, ok := volumedir.ParseStored(in.Dir)
	if !ok || in.Account == "" {
		return nil, badRequest("dir must have the form %s/USER/PROJECT/NAME, and account is required; use the values that POST /v1/volumes:list returns", volumedir.Parent)
	}
	order, err := v.volumesOrder(c.who, in.Submitter, c.who.Role == model.RoleAdmin)
	if err != nil {
		return nil, err
	}
	order.DeleteDir, order.DeleteAccount, order.Users = in.Dir, in.Account, []string{in.Account}
	users := v.volumeReferences().usersOf(stored, host)
	switch {
	case v.Agent(host) == nil:
		return nil, noSuchVolumeHost(host)
	case !order.AllUsers && !ownsVolume(order.Submitter, stored):
		return nil, refuse(wire.CodeForbidden, "only its owner or an administrator can delete this volume").
			with(suggest.RC("List your volumes", "volume", "list", "--all"))
	case v.barsClaimedName(c.who, host):
		return nil, refuse(wire.CodeForbidden, msgClaimedName).with(steps.ShowLogin)
	case len(users) > 0:
		return nil, refuseWith(wire.CodeVolumeInUse, users[0].Explanation())
	}
	s.Logger.Info("deleting a volume on request", "host", host, "dir", in.Dir, "by", order.Submitter, "role", c.who.Role)
	// Record the attempt first, so that a crash of the leader cannot hide a deletion.
	record := &command.VolumeDelete{Host: host, Dir: in.Dir, Account: in.Account, By: order.Submitter}
	if err := s.recordVolumeDeletion(ctx, c, v, record); err != nil {
		return nil, err
	}
	reply, err := s.orderVolumes(ctx, v, host, order)
	if errors.Is(err, raftnode.ErrNotLeader) {
		return nil, err
	} else if err != nil {
		return wire.VolumeDeletion{State: wire.DeletionHostAway, Message: msgVolumesHostAway}, nil
	}
	if reply.Deletion.Refused {
		s.Logger.Info("the host refused to delete a volume", "host", host, "dir", in.Dir, "reason", reply.Deletion.Message)
	}
	return reply.Deletion, nil
}

// auditClearing records that the client is about to delete files through a file transfer. The record
// has no account, which distinguishes it from the deletion of a whole volume.
func (s *server) auditClearing(ctx context.Context, c *call, in wire.VolumeClearing) (any, error) {
	const maxPath = 4096 // bytes; PATH_MAX on Linux
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	c.index = v.Index()
	submitter, name := submitterOf(c.who, in.Submitter), path.Join(in.Dir, in.Path)
	stored, ok := volumedir.ParseStored(in.Dir)
	switch {
	case !ok || !fs.ValidPath(in.Path) || len(name) > maxPath || len(submitter) > model.MaxNameBytes:
		return nil, badRequest("dir must have the form %s/USER/PROJECT/NAME, and path must be a clean path in that directory", volumedir.Parent)
	case v.Agent(c.target) == nil:
		return nil, noSuchVolumeHost(c.target)
	case c.who.Role != model.RoleAdmin && !ownsVolume(submitter, stored):
		return nil, refuse(wire.CodeForbidden, "only its owner or an administrator can delete files in this volume").with(steps.ShowSelf)
	case v.barsClaimedName(c.who, c.target):
		return nil, refuse(wire.CodeForbidden, msgClaimedName).with(steps.ShowLogin)
	// At a lower level, the record would mean the deletion of the whole volume. The audit log
	// still shows the file transfer.
	case v.FeatureLevel() < fsm.LevelClearings:
		return nil, nil
	}
	return nil, s.recordVolumeDeletion(ctx, c, v, &command.VolumeDelete{Host: c.target, Dir: name, By: submitter})
}

// recordVolumeDeletion adds a deletion to the audit log. It fails only if this controller is not the
// leader.
func (s *server) recordVolumeDeletion(ctx context.Context, c *call, v *view, record *command.VolumeDelete) error {
	// Clients repeat the request until the host has finished deleting. The audit record is
	// deduplicated by this ID, so including the current minute limits the records to one per
	// minute.
	id := fmt.Sprint(record.Host, " ", record.Account, " ", record.Dir, " ", v.UptimeMS()/time.Minute.Milliseconds())
	if err := s.recordAction(ctx, c, fmt.Sprintf("%.8x", sha256.Sum256([]byte(id))), record); errors.Is(err, raftnode.ErrNotLeader) {
		return err
	}
	return nil
}

// ownsVolume reports whether s is in a user's directory.
func ownsVolume(user string, s volumedir.Stored) bool {
	return s.UserDir() == model.Volume{Dir: model.VolumeUser}.ForUser(user).Dir
}

func noSuchVolumeHost(host string) error {
	return refuse(wire.CodeNotFound, "the cluster has no host %q", logtext.OneLine(host, logtext.MaxShownText)).with(steps.ListHosts)
}

// barsClaimedName reports whether to deny a caller access to a host's volumes because the caller's
// token has no user name, so the caller could claim to be anyone. This matters only on a host that
// a group has closed to non-members. On any other host, the caller could reach the same files by
// running a job.
func (v *view) barsClaimedName(who auth.Identity, host string) bool {
	group := v.GroupOf(host)
	return group != nil && group.NoGuests && who.Name == "" && who.Role != model.RoleAdmin
}

// volumesOrder builds the message that asks a host to list or delete volumes. The message names the
// user in the same way as a request to start a job does. claimed is the submitter name from the
// request, which is used if the caller's token has no name.
func (v *view) volumesOrder(who auth.Identity, claimed string, allUsers bool) (wire.VolumesOrder, error) {
	order := wire.VolumesOrder{Submitter: submitterOf(who, claimed), Identity: who.Scope, AllUsers: allUsers}
	switch {
	case allUsers && who.Role != model.RoleAdmin:
		return order, refuse(wire.CodeForbidden, "only an administrator can list the volumes of all users; omit all_users").with(steps.ShowSelf)
	case len(order.Submitter) > model.MaxNameBytes || (order.Submitter == "" && !allUsers):
		return order, badRequest("your token has no name; set submitter to your name, in at most %d bytes", model.MaxNameBytes)
	case allUsers:
		order.Users = v.userNames()
	case who.Scope == model.UserScope(who.Name) && !v.IsSelfChosen(who.Name):
		order.Account = who.Name
	}
	return order, nil
}

// userNames returns the sorted names of users who have a token or have used a device. It truncates
// the list to maxUserBytes.
func (v *view) userNames() []string {
	known := map[string]bool{}
	for _, t := range v.Tokens() {
		if t.Role == model.RoleClient || t.Role == model.RoleAdmin {
			known[t.Name] = true
		}
	}
	usage, _ := v.Usage(model.UsageByUser, 0, v.NowMS())
	for _, row := range usage {
		known[row.Name] = true
	}
	names, bytes := slices.Sorted(maps.Keys(known)), 0
	for i, name := range names {
		if bytes += len(name) + 2; bytes > maxUserBytes { // 2 bytes for the CBOR string header
			return names[:i]
		}
	}
	return names
}

// orderVolumes sends a request to list or delete volumes to a host, and merges the response frames
// into one reply.
func (s *server) orderVolumes(ctx context.Context, v *view, host string, order wire.VolumesOrder) (wire.VolumesReply, error) {
	runsAsSubmitter := func(d *model.Device) bool { return d.Account() == model.AccountSubmitter }
	if !slices.ContainsFunc(v.DevicesOn(host), runsAsSubmitter) {
		order.Users = nil
	}
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	// Attach expects a job, so pass a placeholder. It uses only the host to connect to and the
	// submitter, because each user may open only a share of a host's streams.
	conn, err := s.backend.Attach(ctx, &model.Job{Host: host, JobSpec: model.JobSpec{Submitter: order.Submitter}}, 0, wire.StreamOpen{Volumes: &order})
	if err != nil {
		return wire.VolumesReply{}, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var volumes []wire.StoredVolume
	for len(volumes) <= wire.MaxHostVolumes {
		frame, err := wire.ReadFrame(conn, nil)
		if err != nil {
			return wire.VolumesReply{}, err
		}
		reply, err := frame.Volumes()
		volumes = append(volumes, reply.Listing.Volumes...)
		if err != nil || reply.Listing.State != "" || reply.Deletion.State != "" {
			reply.Listing.Volumes = volumes
			return reply, err
		}
	}
	return wire.VolumesReply{}, fmt.Errorf("host %q has sent more than %d volumes", host, wire.MaxHostVolumes)
}
