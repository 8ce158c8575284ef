package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/filecopy"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// This file implements rc volume move. Retiring a copy means renaming its directory, so that jobs
// cannot mount it, and leaving a marker file that names the new host. The following order ensures
// that jobs never have two separate writable copies, and that the command can be killed at any
// point:
//
//  1. Copy the volume into the target's staging directory. Jobs can still use the source.
//  2. Retire the source with a pending marker. From now on, no job can mount the volume.
//  3. Check again that no job has mounted it meanwhile. Otherwise, restore the source.
//  4. Copy what has changed, rename the staging directory, and compare both copies.
//  5. Complete the marker, and record the new location.
//
// A repeated command finds the pending marker, and uses the retired copy as its source.

// Move moves the volumes at the typed mount points, or all volumes of the checkout, to a host. It
// returns their new locations. Repeating it after an error resumes the move.
func (s *Session) Move(ctx context.Context, to string, typed []string) ([]failure.Moved, error) {
	if to == "" {
		return nil, &failure.Usage{Text: "the host is empty"}
	}
	volumes, err := s.locate(ctx, typed...)
	if err != nil {
		return nil, err
	}
	if len(volumes) == 0 {
		return nil, failure.NotFound("this project has no volumes", suggest.RC("See", "volume", "add", "--help"))
	}
	if err := s.loadHosts(ctx); err != nil {
		return nil, err
	}
	if !slices.Contains(s.hostsOf(model.Volume{}), to) {
		return nil, hostNotFound(to)
	}
	summary, err := s.mover().move(ctx, volumes, to)
	if errors.Is(err, errUnreachable) {
		return nil, s.lostHostError(ctx, err, to)
	}
	if err != nil {
		return nil, err
	}
	var dirs []string
	for _, v := range volumes {
		dirs = append(dirs, v.Dir)
	}
	s.suggestSharingMove(ctx, dirs...)
	if len(typed) > 0 {
		s.warnOfVolumesLeftBehind(ctx, to)
	}
	if s.isHostDrained(to) {
		s.Warn(suggest.Textf("%s is drained, so jobs with these volumes wait until an operator undrains it", to).
			With(showHosts))
	}
	return summary, nil
}

func (m *mover) move(ctx context.Context, volumes []located, to string) (summary []failure.Moved, _ error) {
	var plans []*movePlan
	var changed []string
	for _, v := range volumes {
		if len(v.Hosts) == 0 {
			summary = append(summary, failure.Moved{Path: m.shown(v.Path), Dir: v.Dir})
			continue
		}
		// A volume appears more than once if several profiles use it. Plan its move only once.
		if slices.ContainsFunc(plans, func(p *movePlan) bool { return p.Dir == v.Dir }) {
			continue
		}
		p, err := m.plan(ctx, v, to)
		if err != nil {
			return nil, err
		}
		plans = append(plans, p)
		if p.changesHosts() {
			changed = append(changed, m.shown(v.Path))
		}
	}
	if len(changed) > 0 {
		if err := m.Confirm(fmt.Sprintf("move %s to %s, and retire the copies on other hosts", strings.Join(changed, ", "), to)); err != nil {
			return nil, err
		}
	}
	// Copy all volumes before switching any of them over. Copying is slow, and no job can run while
	// a project's volumes are on different hosts.
	for _, p := range plans {
		if err := m.prepare(ctx, p); err != nil {
			return nil, m.explainSuspension(p, err)
		}
	}
	for _, p := range plans {
		if err := m.switchOver(ctx, p); err != nil {
			return nil, m.explainSuspension(p, err)
		}
		summary = append(summary, failure.Moved{Path: m.shown(p.Path), Host: to, Dir: p.Dir, Sent: p.sent, Retired: p.retired})
	}
	return summary, nil
}

// prepare readies the target host before switchOver retires the source. Usually, that means copying
// the volume into the target's staging directory, while jobs can still use the source.
func (m *mover) prepare(ctx context.Context, p *movePlan) error {
	to := p.target.host
	if p.isLost {
		if err := m.forgetTransfers(ctx, p.Dir); err != nil {
			return err
		}
	}
	switch p.arrival {
	case isAbandoned:
		return nil
	// The target's copy is current. It may still be recorded as outdated, if a sync reached it only
	// through another host that shares the directory.
	case isThere:
		return m.markCurrent(ctx, p.Dir, to)
	case isAdopted:
		return m.connect(ctx, to, func(conn io.ReadWriteCloser, o filecopy.Options) error {
			return filecopy.AdoptVolume(ctx, conn, p.Dir, p.isChosen, o)
		})
	case isRestored:
		if err := m.restore(ctx, p.Dir, p.target); err != nil {
			return err
		}
		// Plan again. Restoring the target's copy has also restored it on any hosts that share the
		// target's home directory, and the volume must not be retired on those hosts.
		v := p.located
		v.Hosts = append([]string{to}, hostNames(slices.Concat(p.current, p.outdated))...)
		next, err := m.plan(ctx, v, to)
		if err != nil {
			return err
		}
		next.sites = append(next.sites, only(p.sites, func(s site) bool { return !v.IsOn(s.host) })...)
		*p = *next
		return m.prepare(ctx, p)
	case isReplaced:
		if p.target = m.retire(ctx, p.Dir, p.target, hostNames(p.current), false); p.target.err != nil {
			return p.target.err
		}
	}
	// Remove the target from the recorded list of outdated hosts now. Otherwise, if this command
	// were interrupted and repeated, it would treat the new copy as outdated.
	if p.copies.MissedSync(to) {
		if err := m.record(ctx, p.Dir, []string{to}, hostNames(slices.Concat(p.current, p.outdated))); err != nil {
			return err
		}
	}
	source := p.current[0]
	m.Note(suggest.Textf("copying %s from %s to %s, through this machine", m.shown(p.Path), source.host, to))
	result, err := m.relay(ctx, p.Dir, source.host, source.part(), to, filecopy.PartStage)
	p.sent = result.Sent
	if err == nil {
		m.Note(suggest.Textf("copied %s (%s; transferred %s)", textfmt.Count(result.Files, "file"), textfmt.Size(result.Bytes), textfmt.Size(result.Sent)))
	}
	return err
}

// forgetTransfers prepares for falling back to an older copy of the volume, which may lack files
// that rc has fetched or synced. It makes later fetches keep the local files, and makes the next
// submission suggest a sync.
func (m *mover) forgetTransfers(ctx context.Context, dir string) error {
	store, err := m.state(ctx)
	if err != nil {
		return err
	}
	if err := store.ForgetManifest(dir); err != nil {
		return err
	}
	return ledger.KeepLocalCopies(dir, ".")
}

// switchOver makes the target's copy the only one that jobs can use.
func (m *mover) switchOver(ctx context.Context, p *movePlan) error {
	to := []string{p.target.host}
	wasLive := hostNames(only(p.current, func(s site) bool { return s.Exists }))
	if err := m.handOver(ctx, p); err != nil {
		if isDefinite(err) {
			m.rollBack(ctx, p, wasLive)
		}
		return err
	}
	var old []site
	for _, s := range slices.Concat(p.outdated, p.current) {
		retired := m.retire(ctx, p.Dir, s, to, false)
		if retired.err != nil {
			return retired.err
		}
		old = append(old, retired)
	}
	p.current = nil
	if err := m.record(ctx, p.Dir, p.everywhere().Hosts, to); err != nil {
		return err
	}
	if len(p.shared) > 0 {
		m.Note(suggest.Textf("%s and %s share the directory of %s, so only its location has changed", p.shared[0].host, to[0], m.shown(p.Path)))
	}
	m.suggestDeleting(p, old)
	return nil
}

// suggestDeleting prints how to delete the copies that this move and earlier ones have retired.
func (m *mover) suggestDeleting(p *movePlan, retired []site) {
	for _, s := range slices.Concat(retired, p.sites, []site{p.target}) {
		if s.Trace.Retired != "" && !s.Trace.Pending && !slices.Contains(p.retired, s.location(p.Dir)) {
			p.retired = append(p.retired, s.location(p.Dir))
			m.Note(suggest.Textf("%s keeps an old copy of %s, which jobs cannot use", s.host, m.shown(p.Path)).
				With(suggest.Sequence("Delete it", s.deleteCommand(p.Dir))))
		}
	}
}

// handOver performs steps 2 to 4 of the list at the top of this file.
func (m *mover) handOver(ctx context.Context, p *movePlan) error {
	if len(p.current) == 0 {
		return nil
	}
	to := p.target.host
	for i, s := range p.current {
		retired := m.retire(ctx, p.Dir, s, []string{to}, true)
		if retired.err != nil {
			return retired.err
		}
		p.current[i] = retired
	}
	if err := m.checkUnused(ctx, p.everywhere()); err != nil {
		return err
	}
	var err error
	switch p.arrival {
	case isCopied, isReplaced:
		var result filecopy.Result
		result, err = m.deliver(ctx, p.Dir, p.current[0], to)
		p.sent += result.Sent
	case isAdopted:
		_, err = m.relay(ctx, p.Dir, p.current[0].host, filecopy.PartSide, to, filecopy.PartSide)
	}
	if err != nil {
		return err
	}
	arrived := site{host: to, VolumeStatus: filecopy.VolumeStatus{Exists: true}}
	differs, err := m.compare(ctx, p.Dir, append([]site{arrived}, p.current...), true)
	if differs != nil {
		return refusal(suggest.Textf("the copy on %s differs from the one on %s in %q, so the volume was not moved; check that no program is writing to it, and that both file systems store times and permissions",
			to, differs.b.host, differs.name).
			With(suggest.Sequence("Start again", arrived.deleteCommand(p.Dir), m.moveCommand(to, p.Path))))
	}
	return err
}

// isDefinite reports whether err proves that the failed step is over, so that rolling back is safe.
// A lost connection does not, because the target may still complete its copy.
func isDefinite(err error) bool {
	_, isRefusal := errors.AsType[*failure.State](err)
	_, isAnswer := errors.AsType[*filecopy.RemoteError](err)
	return isRefusal || isAnswer
}

// rollBack restores the copies that this command has retired on the given hosts.
func (m *mover) rollBack(ctx context.Context, p *movePlan, hosts []string) {
	for i, s := range p.current {
		if s.isSuspended() && slices.Contains(hosts, s.host) && m.restore(ctx, p.Dir, s) == nil {
			p.current[i].Exists, p.current[i].Trace = true, filecopy.VolumeTrace{}
		}
	}
}

// explainSuspension returns err, after warning if the failed move has left the source retired. Jobs
// then cannot use the volume until the user finishes or cancels the move.
func (m *mover) explainSuspension(p *movePlan, err error) error {
	if suspended := only(p.current, site.isSuspended); len(suspended) > 0 {
		m.Warn(suggest.Textf("jobs cannot use volume %q until its move is finished or canceled; no files were lost",
			m.shown(p.Path)).With(
			suggest.Sequence("Finish it", m.moveCommand(p.target.host, p.Path)),
			suggest.Sequence("Cancel it", m.moveCommand(suspended[0].host, p.Path))))
	}
	return err
}

// retire makes a host's copy unavailable to jobs, and leaves a marker that points to the hosts in
// to. If the copy is already retired, it only updates the marker.
func (m *mover) retire(ctx context.Context, dir string, s site, to []string, pending bool) site {
	return m.ask(ctx, s.host, func(conn io.ReadWriteCloser, o filecopy.Options) (filecopy.VolumeStatus, error) {
		if s.Exists {
			return filecopy.RetireVolume(ctx, conn, dir, to, pending, o)
		}
		return filecopy.RedirectVolume(ctx, conn, dir, s.Trace.MovedTo.Names(), to, pending, o)
	})
}

func (m *mover) restore(ctx context.Context, dir string, s site) error {
	return m.connect(ctx, s.host, func(conn io.ReadWriteCloser, o filecopy.Options) error {
		return filecopy.RestoreVolume(ctx, conn, dir, s.Trace, o)
	})
}

// record saves in the user's state that a volume has moved from the hosts in from to those in to.
func (m *mover) record(ctx context.Context, dir string, from, to []string) error {
	store, err := m.state(ctx)
	if err != nil {
		return err
	}
	return store.UpdateCopies(ctx, dir, func(c *volumestate.Copies) { c.MoveTo(from, to) })
}

func (m *mover) markCurrent(ctx context.Context, dir, host string) error {
	store, err := m.state(ctx)
	if err != nil {
		return err
	}
	return store.UpdateCopies(ctx, dir, func(c *volumestate.Copies) {
		c.MarkCurrent(host)
	})
}

// warnOfVolumesLeftBehind warns about each volume that jobs need but that is not on the move's
// target host. A job cannot start until all its volumes are on one host.
func (s *Session) warnOfVolumesLeftBehind(ctx context.Context, to string) {
	// Ignore the error, which the next submission reports.
	all, _ := s.locate(ctx)
	for _, v := range all {
		if applies := v.entry.Profile == "" || v.entry.Profile == s.Profile; applies && !v.IsOn(to) {
			s.Warn(suggest.Textf("jobs cannot start until volume %q is on %s too", s.shown(v.Path), to).
				With(suggest.Sequence("Move it", s.moveCommand(to, v.Path))))
		}
	}
}

// suggestSharingMove warns about each entry in .rc.yaml that still names a host that its volume has
// left, because only this machine has recorded the move. It checks the volumes in dirs, which must
// have {user} expanded.
func (s *Session) suggestSharingMove(ctx context.Context, dirs ...string) {
	for _, entry := range s.File.Entries {
		v, err := s.locateEntry(ctx, entry)
		if err != nil || v.declared || !slices.Contains(dirs, v.Dir) || slices.Equal(v.Hosts, entry.Hosts) {
			continue
		}
		line := v.current()
		line.Path = volumeentry.PortablePath(line.Path)
		s.Warn(suggest.Textf("%s still lists %s for volume %q, so other machines and CI will not find it until you commit the entry %q",
			s.File.Name, strings.Join(entry.Hosts, ", "), s.shown(v.Path), line.String()).
			With(s.Cluster.SlotStep("Write it", s.File.SourceOf(entry).Slot, "add", "--shared")))
	}
}
