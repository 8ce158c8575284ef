package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"rcd/agent/config"
	"rcd/agent/disks"
	"rcd/agent/fileserver"
	"rcd/agent/inventory"
	"rcd/agent/peruser"
	"rcd/agent/proc"
	"rcd/agent/shim"
	"rcd/internal/files/volumedir"
	"rcd/model"
	"rcd/wire"
)

// volumesPerFrame keeps a frame below wire.MaxFramePayload, even if all names have 255 bytes.
const volumesPerFrame = 64

// serveVolumes lists or deletes volumes. It writes no files, so it works on a full disk.
func (a *agent) serveVolumes(ctx context.Context, conn net.Conn, order wire.VolumesOrder) {
	defer func() { _ = conn.Close() }()
	send := func(reply wire.VolumesReply) error {
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
		return wire.WriteFrame(conn, wire.VolumesFrame(reply))
	}
	userDir := ""
	if !order.AllUsers {
		userDir = model.Volume{Dir: model.VolumeUser}.ForUser(order.Submitter).Dir
	}
	if order.DeleteDir != "" {
		_ = send(wire.VolumesReply{Deletion: a.deleteVolume(ctx, order, userDir)}) // the reader may be gone
		return
	}
	listing := a.inventory.List(ctx, a.volumeAccounts(order), userDir)
	for volumes := range slices.Chunk(listing.Volumes, volumesPerFrame) {
		if send(wire.VolumesReply{Listing: wire.HostVolumes{Volumes: volumes}}) != nil {
			return
		}
	}
	listing.Volumes = nil
	_ = send(wire.VolumesReply{Listing: listing}) // the reader may be gone
}

func (a *agent) deleteVolume(ctx context.Context, order wire.VolumesOrder, userDir string) wire.VolumeDeletion {
	accounts := a.volumeAccounts(order)
	at := slices.IndexFunc(accounts, func(account inventory.Account) bool { return account.Name == order.DeleteAccount })
	s, ok := volumedir.ParseStored(order.DeleteDir)
	if !ok || at < 0 || (!order.AllUsers && s.UserDir() != userDir) {
		return wire.VolumeDeletion{State: wire.DeletionFailed, Message: "you have no volumes in that account. See: rc volume list --all", Refused: true}
	}
	deletion := a.inventory.Delete(ctx, accounts[at], s)
	if deletion.State == wire.DeletionDone {
		a.log.Info("deleted a volume on request", "account", order.DeleteAccount, "dir", s.Dir, "by", order.Submitter)
	}
	return deletion
}

// volumeAccounts returns the Unix accounts that may contain volumes of the users named in order. It
// never creates an account.
func (a *agent) volumeAccounts(order wire.VolumesOrder) (accounts []inventory.Account) {
	added := map[string]bool{"": true}
	add := func(name string, find func() (config.Account, error)) {
		if !added[name] {
			added[name] = true
			accounts = append(accounts, a.findableAccount(name, find))
		}
	}
	for _, runAs := range slices.Sorted(maps.Keys(a.accounts)) {
		switch as := a.accounts[runAs]; {
		case as.PerUser && order.AllUsers:
			for _, name := range config.PerUserAccounts() {
				add(name, func() (config.Account, error) { return config.SubmitterAccount(name) })
			}
		case as.PerUser:
			add(peruser.NameOf(order.Identity), func() (config.Account, error) { return config.ExistingPerUserAccount(order.Identity) })
		case runAs == config.RunAsSubmitter:
			names := []string{order.Account}
			if order.AllUsers {
				names = slices.Concat(order.Users, config.LocalAccounts())
			}
			for _, name := range names {
				add(name, func() (config.Account, error) { return config.SubmitterAccount(name) })
			}
		default:
			add(accountName(as), func() (config.Account, error) { return as, nil })
		}
	}
	return accounts
}

// accountName returns the name of an account, or the agent's user ID if its own account has none.
func accountName(as config.Account) string { return cmp.Or(as.Name, strconv.Itoa(os.Getuid())) }

// responsiveHome implements inventory.Account.Find. It checks the home directory through the mount
// monitor, which allows only one access to a share at a time. Otherwise, a dead file server would
// block one thread for each account with a home there.
func (a *agent) responsiveHome(as config.Account, err error) (*inventory.Home, error) {
	if errors.Is(err, config.ErrNoAccount) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	home := &inventory.Home{Dir: cmp.Or(as.Home, "/"), User: as.User}
	found, err := a.mounts.Check(a.ctx, fileserver.Request{User: home.User, Path: home.Dir})
	switch {
	case err != nil:
		return nil, err
	case found.State == fileserver.Unresponsive:
		return nil, proc.ErrNoResponse
	case found.State == fileserver.Unmounted: // its volumes are unknown, not absent
		return nil, fmt.Errorf("%s is not mounted; %s, and try again", found.Point, mountAdvice(found.Point))
	}
	return home, nil
}

func (a *agent) inventoryAccount(name string, as config.Account) inventory.Account {
	return a.findableAccount(name, func() (config.Account, error) { return as, nil })
}

func (a *agent) findableAccount(name string, find func() (config.Account, error)) inventory.Account {
	return inventory.Account{
		Name: name, UserOf: volumeUserOf(a.accounts, name),
		Find: func() (*inventory.Home, error) { return a.responsiveHome(find()) },
		FindInBackground: func() (*inventory.Home, error) {
			as, err := find()
			if err == nil && a.leavesVolumesAlone(as) {
				return nil, errors.New("its volumes are on an automounted file system that is not in use")
			}
			return a.responsiveHome(as, err)
		},
	}
}

// leavesVolumesAlone reports whether periodic listings must skip an account's volumes, because
// accessing them would trigger an automount or keep an idle share mounted.
func (a *agent) leavesVolumesAlone(as config.Account) bool {
	return a.mounts.LeavesAlone(a.ctx, as.User, filepath.Join(cmp.Or(as.Home, "/"), volumedir.Parent))
}

// volumeUserOf returns the inventory.Account.UserOf function for an account, or nil if users share
// the account. configured maps each run_as value to its account.
func volumeUserOf(configured map[string]config.Account, account string) func(string) string {
	perUser := false
	for runAs, as := range configured {
		if as.PerUser {
			perUser = true
		} else if runAs != config.RunAsSubmitter && accountName(as) == account {
			return nil
		}
	}
	if perUser && peruser.HasPrefix(account) {
		return func(name string) string { return peruser.UserOf(account, name) }
	}
	return func(string) string { return account } // run_as: submitter
}

// markVolumesUsed records in the background that a job uses its managed volumes, and watches the
// disks of the other volumes that it can write to.
func (a *agent) markVolumesUsed(spec shim.Spec) {
	account := a.inventoryAccount(spec.Site.Account, config.Account{Home: spec.Home, User: spec.User})
	for _, v := range spec.Volumes {
		dir, _ := filepath.Rel(spec.Home, v.Dir) // both are absolute
		if s, ok := volumedir.ParseStored(dir); ok && s.Kind == volumedir.Live {
			a.wait.Go(func() {
				a.inventory.MarkUsed(account, s)
				a.disks.Refresh()
			})
		} else if v.Mode != model.VolumeReadOnly {
			a.disks.Watch(disks.Place{User: spec.User, Dir: v.Dir, Holds: []string{wire.HoldsVolumes}})
		}
	}
}
