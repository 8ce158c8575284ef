package job

import (
	"cmp"
	"context"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/internal/files/volumedir"
	"rcd/internal/files/worktree"
	"rcd/internal/net/overload"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// This file advises the user when .rc.yaml declares a volume that has not been created or attached
// in this checkout.

// maxAttachable limits the existing volumes that a message offers for one mount point.
const maxAttachable = 3

// Attachable is an existing volume of the same user, repository and mount point.
type Attachable struct {
	model.Volume        // its Dir is expanded
	Checkout     string // the checkout on this machine that has or had it, or ""

	lastUsed time.Time // only set without a Checkout
}

// FindAttachable returns the existing volumes that the user could attach to slot, an entry of
// .rc.yaml. The most likely one comes first.
func (c Cluster) FindAttachable(ctx context.Context, store *volumestate.Store, slot volumestate.Slot) []Attachable {
	return findAttachable(ctx, store, slot, c.storedVolumes(ctx, store))
}

// storedVolumes lists the user's volumes on the hosts. It returns nil after an error.
func (c Cluster) storedVolumes(ctx context.Context, store *volumestate.Store) []wire.HostVolumes {
	ctx, cancel := overload.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	inventory, err := c.Client.Volumes(ctx, wire.VolumesRequest{Submitter: store.User()})
	if err != nil {
		return nil
	}
	return inventory.Hosts
}

// findAttachable combines this machine's records with the directories on the hosts, which also cover
// other machines and lost records.
func findAttachable(ctx context.Context, store *volumestate.Store, slot volumestate.Slot, stored []wire.HostVolumes) []Attachable {
	_, repository := worktree.Identity(ctx, slot.Checkout)
	found := slices.DeleteFunc(recordedVolumes(ctx, store, slot, repository), func(a Attachable) bool { return wasDeleted(a.Volume, stored) })
	recorded := len(found)
	ofSlot := regexp.MustCompile(volumeentry.HashSuffix(repository) + `(-\w+)?/` + regexp.QuoteMeta(volumeentry.VolumeName(volumeentry.PortablePath(slot.Path))) + "$")
	for _, host := range stored {
		for _, v := range host.Volumes {
			if v.State != wire.VolumeLive || !ofSlot.MatchString(v.Dir) {
				continue
			}
			switch at := slices.IndexFunc(found, func(a Attachable) bool { return a.Dir == v.Dir }); {
			case at < 0:
				found = append(found, Attachable{Volume: model.Volume{Hosts: []string{host.Host}, Dir: v.Dir}, lastUsed: v.LastUsedAt})
			case at >= recorded:
				found[at].Hosts = append(found[at].Hosts, host.Host)
			}
		}
	}
	slices.SortStableFunc(found[recorded:], func(a, b Attachable) int { return b.lastUsed.Compare(a.lastUsed) })
	return found
}

// wasDeleted reports whether the listings prove that none of a volume's hosts has it.
func wasDeleted(v model.Volume, stored []wire.HostVolumes) bool {
	lacking := 0
	for _, host := range stored {
		has := slices.ContainsFunc(host.Volumes, func(s wire.StoredVolume) bool { return s.Dir == v.Dir })
		if v.IsOn(host.Host) && host.State == wire.InventoryComplete && !has {
			lacking++
		}
	}
	return volumedir.IsManaged(v.Dir) && lacking > 0 && lacking == len(v.Hosts)
}

// recordedVolumes returns the volumes that this machine's checkouts of a repository use at the
// slot's mount point. The most closely related checkouts come first: the one from which this
// checkout was copied, and earlier clones in the same directory.
func recordedVolumes(ctx context.Context, store *volumestate.Store, slot volumestate.Slot, repository string) (found []Attachable) {
	own, _ := store.Checkout(slot.Checkout) // the result is only advice
	isRelative := func(other volumestate.Checkout) bool { return other.ID == own.ID || other.Dir == own.Dir }
	checkouts := store.Checkouts()
	slices.SortStableFunc(checkouts, func(a, b volumestate.Checkout) int { return strings.Compare(a.Dir, b.Dir) })
	others := slices.DeleteFunc(slices.Clone(checkouts), isRelative)
	relatives := slices.DeleteFunc(checkouts, func(other volumestate.Checkout) bool { return !isRelative(other) })
	for _, other := range slices.Concat(relatives, others) {
		uses := slices.DeleteFunc(other.Uses(), func(l volumestate.Location) bool { return l.Path != slot.Path })
		if len(uses) == 0 {
			continue
		}
		if !other.IsGone() { // it may have had no commit when it added the volume
			_, other.Repository = worktree.Identity(ctx, other.Dir)
		}
		if other.ID != own.ID && other.Repository != repository {
			continue
		}
		for _, l := range uses {
			v, _, err := Locate(store, l.Fill(model.Volume{}), volumeentry.Source{Declared: true})
			v = store.Expand(v)
			isNew := !slices.ContainsFunc(found, func(a Attachable) bool { return a.Dir == v.Dir })
			if err == nil && isNew {
				found = append(found, Attachable{Volume: v, Checkout: other.Dir})
			}
		}
	}
	return found
}

// AttachAdvice returns a step for each of the first few volumes.
func (c Cluster) AttachAdvice(slot volumestate.Slot, found []Attachable) (steps []suggest.Step) {
	for _, a := range found[:min(len(found), maxAttachable)] {
		label := "Use your existing volume"
		if a.Checkout != "" && a.Checkout != slot.Checkout {
			label = "Use the volume of " + a.Checkout
		} else if !a.lastUsed.IsZero() {
			label = "Use your volume from " + human.Ago(&a.lastUsed, time.Now())
		}
		steps = append(steps, c.SlotStep(label, slot, "add", "--attach", a.Location()))
	}
	return steps
}

// NotAddedError returns the error for volumes that .rc.yaml declares but that have not been created
// or attached in this checkout. slots must not be empty.
func (c Cluster) NotAddedError(ctx context.Context, store *volumestate.Store, slots ...volumestate.Slot) error {
	var names []string
	var steps []suggest.Step
	all := volumestate.Slot{Checkout: slots[0].Checkout}
	stored := c.storedVolumes(ctx, store)
	for _, slot := range slots {
		names = append(names, strconv.Quote(slot.Path))
		all.Profile = cmp.Or(all.Profile, slot.Profile)
		steps = append(steps, c.AttachAdvice(slot, findAttachable(ctx, store, slot, stored))...)
	}
	steps = slices.Insert(steps, 0, c.SlotStep("Create a new one", all, "add"))
	return &failure.State{Exit: failure.ExitFailed, Code: "volume_not_added",
		Text: "this checkout has no volume for " + strings.Join(names, " and ") + ", which .rc.yaml declares", Steps: steps}
}

// SlotStep returns an rc volume command for a slot, whose Path can be "". The command works from
// the user's directory.
func (c Cluster) SlotStep(label string, slot volumestate.Slot, verb string, flags ...string) suggest.Step {
	here, worksHere := c.directoryIn(slot.Checkout)
	words := []string{"rc", "volume", verb}
	if name := slot.Path; name != "" {
		if relative, err := filepath.Rel(here, filepath.Join(slot.Checkout, name)); err == nil && !path.IsAbs(name) {
			name = filepath.ToSlash(relative)
		}
		if strings.HasPrefix(name, "-") {
			name = "./" + name
		}
		words = append(words, name)
	}
	if slot.Profile != "" {
		flags = append([]string{"--profile", slot.Profile}, flags...)
	}
	step := suggest.Run(label, append(words, flags...)...)
	if !worksHere {
		step.Dir = slot.Checkout
	}
	return step
}

// directoryIn returns the directory in which a suggested rc volume command should run. That is the
// current directory if rc finds the checkout's .rc.yaml from there. Otherwise it is checkout, and
// isCurrent is false.
func (c Cluster) directoryIn(checkout string) (dir string, isCurrent bool) {
	here, _ := os.Getwd() // a deleted directory is in no checkout
	here = localpath.Real(here)
	for dir := here; !c.UnknownDirectory && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if dir == checkout && (dir == here || worktree.InRepository(dir)) {
			return here, true
		}
		if exists(filepath.Join(dir, ".rc.yaml")) || exists(filepath.Join(dir, ".git")) {
			break
		}
	}
	return checkout, false
}
