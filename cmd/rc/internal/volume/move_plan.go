package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"rcd/filecopy"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// This file decides what rc volume move must do for one volume. It derives the progress of a
// move from the hosts alone, so any machine can continue an interrupted move.

// movePlan is the work for one volume.
type movePlan struct {
	located
	target site
	// sites contains the volume's state on its recorded hosts, on the hosts that their move markers
	// point to, and on any other host where a search found a copy.
	sites []site

	// current and outdated are the copies to retire. The current copies are identical, and the
	// first is the source of the move. The outdated copies are never read. Neither list contains
	// the target, or a host that shares the target's directory.
	current, outdated []site
	shared            []site // the hosts that share the target's directory

	arrival  arrival
	isChosen bool // the user chose the directory; rc did not create it
	isLost   bool // the recorded hosts have no copy, so the plan uses one that may be older

	sent    int64    // see failure.Moved
	retired []string // see failure.Moved
}

// arrival is how the target gets the volume.
type arrival uint8

const (
	isThere     arrival = iota // the target already has a current copy
	isCopied                   // the target has no directory yet
	isReplaced                 // the target's copy is outdated, and is retired first
	isAdopted                  // the target has an identical directory, such as from rc cp
	isRestored                 // the target's retired copy is used again
	isAbandoned                // the only remaining copy is an old one on the target
)

// changesHosts reports whether the plan changes anything on the hosts, by copying, retiring,
// restoring or adopting a managed directory.
func (p *movePlan) changesHosts() bool {
	if p.isChosen {
		return false
	}
	return p.arrival != isThere || len(p.current)+len(p.outdated) > 0
}

// everywhere returns the volume with Hosts set to every host that the plan involves.
func (p *movePlan) everywhere() model.Volume {
	v := p.Volume
	v.Hosts = append(hostNames(p.sites), p.target.host)
	return v
}

// moveCommand returns the command that moves one volume.
func (s *Session) moveCommand(host, name string) []string {
	args := command("volume", "move", host, s.shown(name))
	if s.Profile != "" {
		args = append(args, "--profile", s.Profile)
	}
	return args
}

func (m *mover) plan(ctx context.Context, v located, to string) (*movePlan, error) {
	// An entry on an older branch can omit some copies, which must be retired too.
	if volumedir.IsManaged(v.Dir) && slices.ContainsFunc(v.copies.Hosts, v.IsOn) {
		v.Hosts = slices.Concat(v.Hosts, slices.DeleteFunc(slices.Clone(v.copies.Hosts), v.IsOn))
	}
	p := &movePlan{located: v, sites: m.survey(ctx, v.Volume)}
	if at := slices.Index(hostNames(p.sites), to); at >= 0 {
		p.target = p.sites[at]
	} else {
		p.target = m.trace(ctx, to, v.Dir, "")
	}
	if p.target.err != nil {
		return nil, p.target.err
	}
	if p.target.CannotMount != "" {
		return nil, refuse("%s cannot mount volumes, because %s; choose another host, or ask an operator to run rcd agent doctor there", to, p.target.CannotMount)
	}
	if err := m.checkAnswers(p.sites); err != nil {
		return nil, err
	}
	for _, s := range only(p.sites, func(s site) bool { return v.IsOn(s.host) }) {
		if err := m.checkRegistered(v.entry.Volume, s.host, s.VolumeStatus); err != nil {
			return nil, err
		}
	}
	copies := only(p.sites, site.hasCopy)
	if len(copies) == 0 {
		p.isLost = true
		copies = m.search(ctx, v, hostNames(p.sites))
		p.sites = append(p.sites, copies...)
		if len(copies) > 0 {
			m.Warn(suggest.Textf("volume %q is not on %s, so rc uses your copy on %s", m.shown(v.Path), strings.Join(v.Hosts, ", "), copies[0].host))
		}
	}
	if err := m.checkNoNamesake(ctx, p.everywhere(), to); err != nil {
		return nil, err
	}
	isChosen := func(s site) bool { return s.Exists && !s.Created }
	var err error
	switch {
	case len(copies) == 0:
		err = m.planWithoutCopy(p)
	case !volumedir.IsManaged(v.Dir) || slices.ContainsFunc(copies, isChosen):
		err = m.planChosen(ctx, p, copies)
	default:
		err = m.planManaged(ctx, p, copies)
	}
	if err != nil {
		return nil, err
	}
	if followsOnly := len(copies) == 1 && copies[0].host == to && p.arrival == isThere; followsOnly {
		return p, nil
	}
	return p, m.checkUnused(ctx, p.everywhere())
}

// checkNoNamesake refuses to move a volume if this machine's record for its directory describes a
// different volume. That can happen if two projects use the same directory name on different hosts.
// Recording the move would then redirect the other project's jobs too. The caller must replace
// {user} in v.Dir, and include the target in v.Hosts.
func (m *mover) checkNoNamesake(ctx context.Context, v model.Volume, to string) error {
	store, err := m.state(ctx)
	if err != nil {
		return err
	}
	recorded, err := store.Copies(v.Dir)
	if err != nil || slices.ContainsFunc(recorded.Hosts, v.IsOn) {
		return err
	}
	for _, host := range recorded.Hosts {
		s := m.ask(ctx, host, func(conn io.ReadWriteCloser, o filecopy.Options) (filecopy.VolumeStatus, error) {
			return filecopy.InspectVolume(ctx, conn, v.Dir, filecopy.VolumeQuery{}, o)
		})
		isGone := errors.Is(s.err, errUnknownHost) || (s.err == nil && !s.Exists)
		if isGone {
			continue
		}
		text := fmt.Sprintf("another checkout or branch uses %q on %s as a separate volume, and its jobs would follow this move", v.Dir, host)
		if !volumedir.IsManaged(v.Dir) {
			return refusal(suggest.Text(text).
				With(suggest.Sequence("Change only this checkout", m.volumeCommand("add", v.Path, "--on", to, "--dir", v.Dir))))
		}
		return refusal(suggest.Textf("%s; create a new volume, and copy the files that you need into it with rc cp", text).
			With(suggest.Sequence("Create it",
				m.volumeCommand("remove", v.Path), m.volumeCommand("add", v.Path, "--on", to))))
	}
	return nil
}

// checkAnswers refuses a move if the query of one of the sites failed, because jobs could still use
// the copy there. It only warns about a host that has left the cluster, or an unreachable host that
// was merely the target of an unfinished move.
func (m *mover) checkAnswers(sites []site) error {
	for _, s := range sites {
		switch {
		case errors.Is(s.err, errUnknownHost):
			m.Warn(suggest.Textf("%s is not in the cluster, so rc cannot check its copy of the volume", s.host))
		case s.awaited && errors.Is(s.err, errUnreachable):
			m.Warn(suggest.Textf("%s is unreachable, and may keep a copy from the unfinished move", s.host).
				With(suggest.RC("See later", "volume", "list", "--all")))
		case s.err != nil:
			return s.err
		}
	}
	return nil
}

// search returns the user's copies of a managed volume on the hosts that are not in skip. Copies
// can be on unlisted hosts because an entry in .rc.yaml names the same hosts for every user, and a
// colleague may have committed different ones.
func (m *mover) search(ctx context.Context, v located, skip []string) (found []site) {
	if !volumedir.IsManaged(v.Dir) {
		return nil
	}
	for _, host := range m.hostsOf(model.Volume{}) {
		if slices.Contains(skip, host) || slices.Contains(v.copies.Left, host) {
			continue
		}
		if s := m.trace(ctx, host, v.Dir, ""); s.hasCopy() {
			found = append(found, s)
		}
	}
	return found
}

// planWithoutCopy handles a volume whose current copy was lost or deleted. It falls back to an old
// copy only if that copy is on the target, because the user has explicitly chosen that host.
func (m *mover) planWithoutCopy(p *movePlan) error {
	switch {
	case p.target.Exists:
		p.arrival = isAbandoned
	case p.target.Trace.Retired != "":
		p.arrival = isRestored
	default:
		return refusal(suggest.Textf("volume %q does not exist on %s, so there is nothing to move",
			m.shown(p.Path), strings.Join(hostNames(only(p.sites, func(s site) bool { return !s.hasMarker() })), ", ")).With(
			suggest.RC("Find it", "volume", "list", "--all"),
			suggest.Sequence("Create it", m.volumeCommand("add", p.Path, "--on", p.target.host))))
	}
	m.Warn(suggest.Textf("the current copy of volume %q is gone. The old one in %s lacks everything that was written after the volume left that host", m.shown(p.Path), p.target.location(p.Dir)))
	return nil
}

// planChosen handles a directory that rc did not create. rc neither copies nor retires it, so the
// target must already have the same files.
func (m *mover) planChosen(ctx context.Context, p *movePlan, copies []site) error {
	p.isChosen = true
	source, to := copies[0], p.target.host
	if slices.Contains(hostNames(copies), to) && len(copies) == 1 {
		return nil
	}
	if !p.target.Exists {
		return refusal(suggest.Textf("rc did not create %q on %s, so it does not copy that directory, and %s does not have it; mount it there, and run the command again",
			source.Path, source.host, to).
			With(suggest.Sequence("Or copy it yourself",
				command("cp", source.host+":"+p.Dir+"/", to+":"+p.Dir), m.moveCommand(to, p.Path))))
	}
	if !p.target.Writable && p.Mode != model.VolumeReadOnly {
		return accessError(to, p.target.VolumeStatus, "write to")
	}
	others := only(copies, func(s site) bool { return s.host != to })
	differs, err := m.compare(ctx, p.Dir, []site{others[0], p.target}, false)
	if err != nil {
		return err
	}
	if differs != nil {
		return refuse("%q differs between %s and %s, for example in %q, and rc does not change directories that it did not create; make them identical, and run the command again", p.Dir, differs.a.host, to, differs.name)
	}
	if others[0].Inode != p.target.Inode && p.Mode != model.VolumeReadOnly {
		m.Warn(suggest.Textf("rc does not retire %q on %s, because it did not create it, so jobs from other machines can still use that copy", others[0].Path, others[0].host))
	}
	if source.Added && !p.target.Added {
		p.arrival = isAdopted
	}
	return nil
}

func (m *mover) planManaged(ctx context.Context, p *movePlan, copies []site) (err error) {
	to := p.target.host
	isListed := slices.Contains(hostNames(copies), to)
	others := only(copies, func(s site) bool { return s.host != to })
	if p.target.Exists {
		if p.shared, err = m.probeShared(ctx, p.Dir, to, only(others, func(s site) bool { return s.Exists })); err != nil {
			return err
		}
	}
	isCurrent := func(s site) bool { return !s.Trace.Syncing && !p.copies.MissedSync(s.host) }
	if !slices.ContainsFunc(copies, isCurrent) {
		return refusal(suggest.Textf("the last sync of volume %q did not finish, so no copy is current", m.shown(p.Path)).
			With(suggest.Sequence("Complete it", m.volumeCommand("sync", p.Path))))
	}
	for _, s := range others {
		switch {
		case slices.Contains(hostNames(p.shared), s.host):
		case isCurrent(s):
			p.current = append(p.current, s)
		default:
			p.outdated = append(p.outdated, s)
		}
	}
	isTargetCurrent := (isListed && isCurrent(p.target)) || slices.ContainsFunc(p.shared, isCurrent)
	switch {
	case isTargetCurrent && p.target.Exists:
		p.arrival = isThere
	case isTargetCurrent:
		p.arrival = isRestored
	case !p.target.Exists:
		p.arrival = isCopied
	case isListed || len(p.shared) > 0:
		p.arrival = isReplaced
	default:
		p.arrival = isAdopted
	}
	identical := slices.Clone(p.current)
	if p.arrival != isCopied && p.arrival != isReplaced {
		identical = append(identical, p.target)
	}
	differs, err := m.compare(ctx, p.Dir, identical, true)
	if differs != nil {
		return m.mismatchError(p, differs)
	}
	return err
}

func (m *mover) mismatchError(p *movePlan, d *mismatch) error {
	again := m.moveCommand(p.target.host, p.Path)
	if p.arrival == isAdopted && d.b.host == p.target.host {
		return refusal(suggest.Textf("%s already has a directory %q, which differs from the volume, for example in %q",
			d.b.host, p.Dir, d.name).With(
			suggest.Sequence("Use it instead", m.volumeCommand("add", p.Path, "--on", d.b.host)),
			suggest.Sequence("Replace it", d.b.deleteCommand(p.Dir), again)))
	}
	message := suggest.Textf("the copies in %s and %s differ, for example in %q", d.a.location(p.Dir), d.b.location(p.Dir), d.name)
	if p.Mode == model.VolumeReadOnly && d.a.Exists && d.b.Exists {
		message = message.With(suggest.Sequence("Update both", m.volumeCommand("sync", p.Path)))
	}
	return refusal(message.With(
		suggest.Sequence("Keep the first", d.b.deleteCommand(p.Dir), again),
		suggest.Sequence("Keep the second", d.a.deleteCommand(p.Dir), again)))
}
