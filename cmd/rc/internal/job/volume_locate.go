package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/filecopy"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// This file decides which directory on which hosts a job mounts. Every submission goes through it.

// refuseVolume returns the error for a volume that a job must not use yet.
func refuseVolume(why suggest.Message) error {
	return failure.Refusal(failure.ExitFailed, "volume_refused", why)
}

// IsOwnDir reports whether dir has the form of the directories that rc creates for this user. dir
// must still contain the {user} placeholder: on a shared account, a directory without it could
// belong to a colleague.
func IsOwnDir(dir string) bool {
	return strings.HasPrefix(dir, path.Join(volumedir.Parent, model.VolumeUser)+"/") && volumedir.IsManaged(dir)
}

// Locate returns v with its directory and current hosts filled in, including hosts whose copy is
// outdated. It does not expand {user}. If v is only a declaration and the checkout has no location
// recorded for it, Locate returns v unchanged.
func Locate(store *volumestate.Store, v model.Volume, from volumeentry.Source) (model.Volume, volumestate.Copies, error) {
	if volumeentry.IsDeclaration(v) {
		checkout, err := store.Checkout(from.Checkout)
		location, found := checkout.Location(from.Slot)
		if err != nil || !found {
			return v, volumestate.Copies{}, err
		}
		v = location.Fill(v)
	}
	copies, err := store.Copies(store.Expand(v).Dir)
	if from.Declared && IsOwnDir(v.Dir) && len(copies.Hosts) > 0 { // another checkout may have added a copy
		v.Hosts = copies.Hosts
	}
	return copies.Follow(v), copies, err
}

// locateVolumes returns the volumes to submit: expanded, and only on hosts with a current copy.
func (r *Tracker) locateVolumes(ctx context.Context) (model.Volumes, error) {
	if len(r.VolumeSources) == 0 {
		return r.ExpandVolumes(ctx, r.Submitter, r.Volumes)
	}
	store, err := r.volumeState(ctx)
	if err != nil {
		return nil, err
	}
	var all model.Volumes
	var missing []volumestate.Slot
	for _, v := range r.Volumes {
		from, hasSource := r.VolumeSources[v.Path]
		if hasSource {
			if v, err = r.locateCurrent(store, v, from); err != nil {
				return nil, err
			}
		}
		if volumeentry.IsDeclaration(v) {
			missing = append(missing, from.Slot)
		}
		all = append(all, store.Expand(v))
	}
	if len(missing) > 0 {
		return nil, r.NotAddedError(ctx, store, missing...)
	}
	if err := all.Validate(); err != nil {
		return nil, &failure.Usage{Text: err.Error()}
	}
	return all, nil
}

// locateCurrent is Locate without the hosts whose copy is outdated.
func (r *Tracker) locateCurrent(store *volumestate.Store, v model.Volume, from volumeentry.Source) (model.Volume, error) {
	v, copies, err := Locate(store, v, from)
	if len(v.Hosts) == 0 && len(copies.Outdated) > 0 { // it is on every host, but not current on all
		v.Hosts = copies.Synced
	}
	if err != nil || len(v.Hosts) == 0 {
		return v, err
	}
	// The slot is needed only to build the commands that the messages below suggest.
	if from.Checkout == "" && r.again != nil {
		from.Slot = volumestate.Slot{Checkout: r.again.origin.Sync, Path: v.Path}
	}
	current := slices.DeleteFunc(slices.Clone(v.Hosts), copies.MissedSync)
	if len(current) == 0 {
		return v, refuseVolume(suggest.Textf("the last sync of volume %q has not reached %s or did not finish there, so jobs would read outdated files", v.Path, strings.Join(v.Hosts, " or ")).
			With(r.SlotStep("Complete it", from.Slot, "sync")))
	}
	if from.Declared && IsOwnDir(v.Dir) && len(v.Hosts) > 1 && v.Mode != model.VolumeReadOnly {
		return v, refuseVolume(suggest.Textf("volume %q is writable, and its copies on %s would diverge", v.Path, strings.Join(v.Hosts, " and ")).
			With(r.SlotStep("Keep one", from.Slot, "add", "--"+volumeentry.ModeName(v.Mode), "--on", current[0])))
	}
	v.Hosts = current
	return v, nil
}

// checkNamedEntries checks the writable .rc.yaml entries that specify a directory explicitly before
// a job uses them. Such an entry may come from someone else's commit, and makes every checkout
// write to the same directory.
func (r *Tracker) checkNamedEntries(ctx context.Context) error {
	for _, v := range r.Volumes {
		from := r.VolumeSources[v.Path]
		if from.Checkout == "" || from.Declared || v.Mode == model.VolumeReadOnly {
			continue
		}
		store, err := r.volumeState(ctx)
		if err != nil {
			return err
		}
		if err := r.checkNamedEntry(ctx, store, v, from.Slot); err != nil {
			return err
		}
	}
	return nil
}

func (r *Tracker) checkNamedEntry(ctx context.Context, store *volumestate.Store, v model.Volume, slot volumestate.Slot) error {
	checkout, err := store.Checkout(slot.Checkout)
	if err != nil {
		return err
	}
	earlier := slices.DeleteFunc(checkout.Uses(), func(l volumestate.Location) bool { return l.Path != slot.Path || l.Dir != v.Dir })
	confirmed := slices.ContainsFunc(earlier, func(l volumestate.Location) bool {
		return l.Role != volumestate.Used && slices.Equal(l.Hosts, v.Hosts)
	})
	role := volumestate.Used
	if v.Mode == model.VolumeOutputs && !IsOwnDir(v.Dir) && !confirmed {
		if err := r.checkConfirmed(ctx, store, v, slot); err != nil {
			return err
		}
		role = volumestate.Chosen
	} else if len(earlier) > 0 {
		return nil
	}
	if len(earlier) == 0 {
		r.emit(Warning(suggest.Textf(".rc.yaml puts volume %q in %s for every checkout, so their jobs can overwrite each other's files", v.Path, store.Expand(v).Location()).
			With(r.SlotStep("Keep it for this checkout only", slot, "add", "--convert"))))
	}
	// Without the record, the next submission only repeats these checks.
	_ = store.UpdateCheckout(ctx, slot.Checkout, func(c *volumestate.Checkout) { c.NoteEntry(slot, v, role) })
	return nil
}

// checkConfirmed returns an error unless a host has recorded that the user added the volume.
func (r *Tracker) checkConfirmed(ctx context.Context, store *volumestate.Store, entry model.Volume, slot volumestate.Slot) error {
	v, _, err := Locate(store, entry, volumeentry.Source{Slot: slot})
	if err != nil {
		return err
	}
	v = store.Expand(v)
	hosts, err := r.Client.Hosts(ctx)
	if err != nil {
		return err
	}
	answered, failed := false, errors.New("none of its hosts is reachable")
	for _, h := range hosts {
		if !canInspect(v, h) {
			continue
		}
		status, err := r.inspectVolume(ctx, h, v.Dir, store.User())
		if err != nil {
			failed = err
			continue
		}
		answered = true
		if status.Added {
			return nil
		}
	}
	if !answered {
		return refuseVolume(failure.Message(failed).
			Within(fmt.Sprintf("cannot check whether you have confirmed %s as output volume %q: ", v.Location(), v.Path), "; try again later").
			With(suggest.RC("See", "hosts")))
	}
	return refuseVolume(suggest.Textf(".rc.yaml puts output volume %q in %s, where your jobs could overwrite someone else's files", v.Path, v.Location()).
		With(r.SlotStep("Use your own volume", slot, "remove").And(r.SlotStep("", slot, "add")), r.SlotStep("If that directory is yours, confirm it", slot, "add", "--dir", entry.Dir)))
}

// canInspect reports whether v is on a host that inspectVolume can reach.
func canInspect(v model.Volume, h wire.Host) bool {
	return v.IsOn(h.Name) && len(h.Devices) > 0 && h.State != wire.HostUnreachable
}

func (c Cluster) inspectVolume(ctx context.Context, h wire.Host, dir, submitter string) (status filecopy.VolumeStatus, err error) {
	err = c.onHost(ctx, client.CopyOptions{DeviceID: h.Devices[0], Submitter: submitter}, func(conn io.ReadWriteCloser, o filecopy.Options) (err error) {
		status, err = filecopy.InspectVolume(ctx, conn, dir, filecopy.VolumeQuery{}, o)
		return err
	})
	return status, err
}

// onHost runs an operation of package filecopy on the host of o.DeviceID.
func (c Cluster) onHost(ctx context.Context, o client.CopyOptions, operation func(io.ReadWriteCloser, filecopy.Options) error) error {
	opened, err := c.Client.OpenCopy(ctx, o)
	if err != nil {
		return err
	}
	if err := operation(opened, filecopy.Options{Silence: client.DefaultCopySilence}); err != nil {
		return opened.Explain(ctx, err)
	}
	return nil
}
