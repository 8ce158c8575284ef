package volume

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// This file deletes whole volumes. The cluster's leader and the host repeat most of the checks made
// here. Only the client asks for confirmation, checks that the checkout owns the volume, and looks
// for other copies.

// ParseLocation splits HOST[,HOST...]:DIR. It returns false for a local path.
func ParseLocation(typed string) (model.Volume, bool) {
	hosts, dir, found := strings.Cut(typed, ":")
	if !found || strings.ContainsAny(hosts, `/\`) || filepath.VolumeName(typed) != "" {
		return model.Volume{}, false
	}
	return model.Volume{Hosts: slices.Compact(slices.Sorted(strings.SplitSeq(hosts, ","))), Dir: path.Clean(strings.TrimPrefix(dir, "~/"))}, true
}

// DeleteLocation deletes a directory that ListAll lists, and returns a summary. account can be ""
// unless several accounts on a host have the directory. It works without a project, so s.File may
// be nil.
func (s *Session) DeleteLocation(ctx context.Context, v model.Volume, account string) (_ string, err error) {
	if v.Dir, err = s.dirOf(ctx, v); err != nil {
		return "", err
	}
	named, ok := volumedir.ParseStored(v.Dir)
	if !ok {
		return "", refusal(suggest.Textf("rc deletes only the directories that it has created, which have the form %s/USER/PROJECT/NAME; for %q, %s",
			volumedir.Parent, v.Dir, useRm).With(showAllVolumes))
	}
	if err := s.loadHosts(ctx); err != nil {
		return "", err
	}
	all, err := s.ListAll(ctx)
	if err != nil {
		return "", err
	}
	var doomed []StoredRow
	for _, host := range v.Hosts {
		if !slices.ContainsFunc(s.hosts, func(h wire.Host) bool { return h.Name == host }) {
			return "", hostNotFound(host)
		}
		rows, err := pick(all, host, account, func(r StoredRow) bool { return r.isNamedBy(named) })
		if err != nil {
			return "", err
		}
		if len(rows) == 0 {
			return "", failure.NotFound(fmt.Sprintf("%s has no volume %q that you can delete", host, v.Dir), showAllVolumes)
		}
		doomed = append(doomed, rows...)
	}
	for _, r := range doomed {
		if r.State == wire.VolumeMoving && named.Kind == volumedir.Retired {
			if err := s.checkNotOnlySource(r, doomed, all); err != nil {
				return "", err
			}
		}
		if r.isCurrent() {
			if err := s.checkNotShared(r, v, account, all); err != nil {
				return "", err
			}
		}
	}
	if err := s.deleteStored(ctx, doomed, all); err != nil {
		return "", err
	}
	return "deleted " + v.Location(), s.dropCopies(ctx, v)
}

// isNamedBy reports whether a request to delete the named directory covers r. Their paths can
// differ, because a move or an interrupted deletion renames the directory.
func (r StoredRow) isNamedBy(named volumedir.Stored) bool {
	switch {
	case r.Dir == named.Dir:
		return true
	case r.State == wire.VolumeDeleting:
		return r.VolumeDir == named.Volume && named.Kind != volumedir.Incomplete
	}
	return r.State == wire.VolumeMoving && r.VolumeDir == named.Dir
}

// checkNotOnlySource refuses to delete the source of an unfinished move unless another current copy
// remains. The source has been renamed like a retired copy, so the user may mistake it for a
// leftover. doomed are the rows to delete, and all is the full listing. The caller must first call
// s.state, which sets s.store.
func (s *Session) checkNotOnlySource(r StoredRow, doomed, all []StoredRow) error {
	copies, err := s.store.Copies(r.VolumeDir)
	if err != nil {
		return err
	}
	for _, other := range all {
		switch {
		case !other.isCurrent(), other.VolumeDir != r.VolumeDir, other.isAmong(doomed):
		case other.isSameDirectory(r), copies.MissedSync(other.Host):
		default:
			return nil
		}
	}
	hosts := strings.Join(append([]string{r.Host}, r.SharedWith...), ",")
	return refusal(suggest.Textf("%s may be the only current copy of the volume, because its move has not finished; repeat rc volume move in the volume's checkout",
		r.Location()).
		With(suggest.RC("To delete the volume itself", "volume", "remove", hosts+":"+r.VolumeDir, "--delete")))
}

// isCurrent reports whether r is a live volume or the source of an unfinished move, as opposed to
// an old or partial copy.
func (r StoredRow) isCurrent() bool {
	return r.State == wire.VolumeLive || r.State == wire.VolumeMoving
}

// checkNotShared refuses to delete r if a host that the user has not named shares, or may share,
// the same directory. The user might take r for a spare copy, although deleting it would delete the
// volume on that host too. The caller must first call s.state, which sets s.store.
func (s *Session) checkNotShared(r StoredRow, named model.Volume, account string, all []StoredRow) error {
	if others := slices.DeleteFunc(slices.Clone(r.SharedWith), named.IsOn); len(others) > 0 {
		named.Hosts = slices.Sorted(slices.Values(slices.Concat(named.Hosts, others)))
		words := []string{"volume", "remove", named.Location(), "--delete"}
		if account != "" {
			words = append(words, "--account", account)
		}
		return refusal(suggest.Textf("%s is the same directory as on %s, not a separate copy; nothing was deleted",
			r.Location(), hostsText(others)).
			With(suggest.Sequence("To delete the volume on all these hosts", command(words...))))
	}
	copies, err := s.store.Copies(r.VolumeDir)
	if err != nil || r.State != wire.VolumeLive {
		return err
	}
	for _, other := range all {
		if other.mayHide(r.Dir, copies.Hosts, all) {
			return refusal(suggest.Textf("%s may be the same directory as on %s, whose volumes rc cannot list; nothing was deleted. Try again when that host is back, or %s",
				r.Location(), other.Host, useRm).With(showAllVolumes))
		}
	}
	return nil
}

// mayHide reports whether r's host may have the directory dir without having listed it. That is the
// case if r is the placeholder for an incomplete listing, dir is missing from that listing, and the
// host is known to use dir. hosts are the volume's hosts according to this machine's records.
func (r StoredRow) mayHide(dir string, hosts []string, all []StoredRow) bool {
	isListed := func(other StoredRow) bool {
		return other.Host == r.Host && other.StoredVolume != nil && other.Dir == dir
	}
	if r.StoredVolume != nil || slices.ContainsFunc(all, isListed) {
		return false
	}
	return slices.Contains(hosts, r.Host) || slices.ContainsFunc(r.recorded, func(v wire.RecordedVolume) bool { return v.Dir == dir })
}

// dropCopies records that the hosts of v no longer have the volume, so that new jobs use its
// remaining copies. It does nothing if no copy remains.
func (s *Session) dropCopies(ctx context.Context, v model.Volume) error {
	store, err := s.state(ctx)
	if err != nil {
		return err
	}
	if copies, err := store.Copies(v.Dir); err != nil || !slices.ContainsFunc(copies.Hosts, v.IsOn) {
		return err
	}
	return store.UpdateCopies(ctx, v.Dir, func(c *volumestate.Copies) {
		if remaining := slices.DeleteFunc(slices.Clone(c.Hosts), v.IsOn); len(remaining) > 0 {
			c.MoveTo(nil, remaining)
		}
	})
}

// Delete deletes one of the checkout's volumes on all its hosts, and then forgets its location. It
// returns a summary.
func (s *Session) Delete(ctx context.Context, typed, account string) (string, error) {
	found, err := s.locate(ctx, typed)
	if err != nil {
		return "", err
	}
	v := found[0]
	forget := suggest.Sequence("To forget the volume without deleting it", s.volumeCommand("remove", v.Path))
	if !volumedir.IsManaged(v.Dir) {
		return "", refusal(suggest.Textf("rc did not create %q, so it does not delete it; %s", v.Dir, useRm).With(forget))
	}
	if err := s.loadHosts(ctx); err != nil {
		return "", err
	}
	all, err := s.listStored(ctx, false)
	if err != nil {
		return "", err
	}
	var doomed []StoredRow
	for _, host := range s.hostsOf(v.Volume) {
		rows, err := pick(all, host, account, func(r StoredRow) bool {
			return r.VolumeDir == v.Dir && r.State != wire.VolumeRetired
		})
		if err != nil {
			return "", suggest.Wrap(err, forget)
		}
		if slices.ContainsFunc(rows, func(r StoredRow) bool { return r.State == wire.VolumeMoving }) {
			return "", refusal(suggest.Textf("a move of volume %q has not finished; wait for that command", s.shown(v.Path)).
				With(suggest.Sequence("Or cancel the move", s.moveCommand(host, v.Path))))
		}
		doomed = append(doomed, rows...)
	}
	// Besides checking that the deletion is allowed, deletableHosts finds directories that the
	// listing omits, such as a symlink or another user's directory.
	hosts, err := s.deletableHosts(ctx, &deletion{entry: v.current(), dir: v.Dir, paths: []string{"."}})
	if errors.Is(err, errUnknownHost) {
		return "", suggest.Wrap(err, forget)
	} else if err != nil {
		return "", err
	}
	for _, host := range hosts {
		if !slices.ContainsFunc(doomed, func(r StoredRow) bool { return r.Host == host }) {
			return "", refusal(suggest.Textf("%s:%s is not one of your volumes, so rc does not delete it", host, v.Dir).With(forget))
		}
	}
	summary := "the volume did not exist on " + strings.Join(s.hostsOf(v.Volume), ", ")
	if len(doomed) > 0 {
		restore, err := s.confirmSharing(ctx, v.current())
		if err != nil {
			return "", err
		}
		defer restore()
		if err := s.deleteStored(ctx, doomed, all); err != nil {
			return "", err
		}
		summary = "deleted " + v.Location()
	}
	s.noteOtherCopies(v.Dir, doomed, all)
	return summary + "; local files were kept", s.forgetDeleted(ctx, v)
}

// noteOtherCopies lists the copies of a volume that remain after a deletion.
func (s *Session) noteOtherCopies(dir string, deleted, all []StoredRow) {
	for _, r := range all {
		switch {
		case r.StoredVolume == nil, r.VolumeDir != dir, slices.ContainsFunc(deleted, r.isSameDirectory):
		case r.State == wire.VolumeRetired:
			s.Note(suggest.Textf("%s still has a retired copy", r.Host).
				With(suggest.RC("To delete it", "volume", "remove", r.Location(), "--delete")))
		default: // another machine may have moved the volume there
			s.Note(suggest.Textf("%s also has a copy, which was not deleted", r.Host).With(showAllVolumes))
		}
	}
}

// forgetDeleted removes the checkout's location for a deleted volume. An entry that names a
// directory stays in .rc.yaml, because other users have their own volumes under the same entry.
func (s *Session) forgetDeleted(ctx context.Context, v located) error {
	slot := s.File.SourceOf(v.entry).Slot
	if v.declared {
		if err := s.store.UpdateCheckout(ctx, slot.Checkout, func(c *volumestate.Checkout) { c.Forget(slot) }); err != nil {
			return err
		}
	}
	s.Note(suggest.Textf("%s still lists %q, so jobs need a volume there unless you delete that entry",
		s.File.Name, s.shown(v.Path)).With(s.Cluster.SlotStep("Create a new one", slot, "add")))
	return nil
}

// pick returns the matching volumes of one account on a host. It fails if there are none and the
// host's listing is incomplete.
func pick(all []StoredRow, host, account string, matches func(StoredRow) bool) (rows []StoredRow, _ error) {
	var unknown string
	for _, r := range all {
		switch {
		case r.Host != host:
		case r.StoredVolume == nil:
			unknown = r.Message
		case !matches(r), account != "" && r.Account != account:
		case len(rows) > 0 && rows[0].Account != r.Account:
			return nil, &failure.Usage{Text: fmt.Sprintf("the accounts %q and %q on %s both have %q; choose one with --account", rows[0].Account, r.Account, host, r.Dir)}
		default:
			rows = append(rows, r)
		}
	}
	if len(rows) == 0 && unknown != "" {
		return nil, refuse("%s", unknown)
	}
	return rows, nil
}

// deleteStored asks for confirmation, and deletes the directories in doomed. all is the full
// listing from which they were selected.
func (s *Session) deleteStored(ctx context.Context, doomed, all []StoredRow) error {
	var described []string
	for i, r := range doomed {
		if r.Chosen {
			return refuse("%s was added with --dir, so rc does not delete it; %s", r.Location(), useRm)
		}
		if len(r.UsedBy) > 0 {
			return s.deletionInUseError(r.UsedBy[0])
		}
		if !slices.ContainsFunc(doomed[:i], r.isSameDirectory) {
			described = append(described, s.describeDoomed(r, doomed, all))
		}
	}
	if err := s.Confirm("permanently delete " + strings.Join(described, " and ")); err != nil {
		return err
	}
	for _, r := range doomed {
		if err := s.deleteOnHost(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// describeDoomed describes r for the confirmation prompt, including whether another copy remains.
func (s *Session) describeDoomed(r StoredRow, doomed, all []StoredRow) string {
	facts := []string{r.State}
	if r.Owner != s.Submitter {
		facts = append(facts, "owned by "+r.Owner)
	}
	if r.Size != nil {
		facts = append(facts, sizeText(r.StoredVolume))
	}
	facts = append(facts, "last used "+lastUseText(r.StoredVolume))
	// Within a project, confirmSharing already lists the other checkouts.
	if s.File == nil && r.isCurrent() {
		facts = append(facts, s.checkoutsUsing(r.VolumeDir)...)
	}
	if len(r.SharedWith) > 0 {
		facts = append(facts, "the same directory as on "+hostsText(r.SharedWith))
	}
	hasOtherCopy := false
	var unlisted []string
	for _, other := range all {
		switch {
		case other.StoredVolume == nil:
			unlisted = append(unlisted, other.Host)
		case other.VolumeDir == r.VolumeDir && other.isCurrent() && !slices.ContainsFunc(doomed, other.isSameDirectory):
			hasOtherCopy = true
		}
	}
	if !hasOtherCopy {
		facts = append(facts, "no other copy found")
	}
	if len(unlisted) > 0 {
		facts = append(facts, "cannot check "+hostsText(unlisted))
	}
	return fmt.Sprintf("%s (%s)", r.Location(), strings.Join(facts, ", "))
}

// checkoutsUsing describes the checkouts on this machine that use a volume. The caller must first
// call s.state, which sets s.store.
func (s *Session) checkoutsUsing(dir string) (facts []string) {
	isThis := func(l volumestate.Location) bool { return s.store.Expand(model.Volume{Dir: l.Dir}).Dir == dir }
	for _, c := range s.store.Checkouts() {
		if !c.IsGone() && slices.ContainsFunc(c.Uses(), isThis) {
			facts = append(facts, "used by the checkout "+c.Dir)
		}
	}
	return facts
}

// deleteOnHost asks a host to delete a directory, and waits until it has finished.
func (s *Session) deleteOnHost(ctx context.Context, r StoredRow) error {
	if r.isCurrent() {
		if err := ledger.KeepLocalCopies(r.VolumeDir, "."); err != nil {
			return err
		}
		// Call KeepLocalCopies again after the deletion, to protect files that were being
		// downloaded in the meantime. Its error can be ignored, because the first call protects all
		// earlier downloads.
		defer func() { _ = ledger.KeepLocalCopies(r.VolumeDir, ".") }()
	}
	for first := true; ; first = false {
		deletion, err := s.Cluster.Client.DeleteVolume(ctx, r.Host, wire.DeleteVolumeRequest{Submitter: s.Submitter, Dir: r.Dir, Account: r.Account})
		switch {
		case err != nil:
			return err
		case deletion.State == wire.DeletionDone, deletion.State == wire.DeletionNothing:
			return nil
		case deletion.State != wire.DeletionRunning:
			return refuse("cannot delete %s: %s", r.Location(), deletion.Message)
		case first: // each request waits on the host, so the loop needs no pause
			s.Note(suggest.Textf("deleting %s; the host continues if you interrupt this command", r.Location()))
		}
	}
}
