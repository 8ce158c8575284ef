package volume

import (
	"cmp"
	"context"
	"fmt"
	"path"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/filecopy"
	"rcd/internal/text/suggest"
)

// A user can also move a volume manually, with rc cp, rc volume add --on and rc volume clear --on.
// Those commands neither make an exact copy nor retire the old one, so the checks in this file
// prevent an outdated copy from replacing a newer one.

// hostCopy is a volume's directory on one host.
type hostCopy struct {
	filecopy.VolumeStatus
	host string
	tree filecopy.VolumeTree
}

func (s *Session) readCopy(ctx context.Context, host, dir string) (hostCopy, error) {
	tree := filecopy.VolumeTree{}
	status, err := s.inspect(ctx, host, dir, filecopy.VolumeQuery{Tree: tree})
	return hostCopy{status, host, tree}, err
}

// newest returns the modification time of the newest file.
func (c hostCopy) newest() (modified int64) {
	for _, e := range c.tree {
		if e.IsFile() {
			modified = max(modified, e.Modified)
		}
	}
	return modified
}

// aheadOf returns a file of c that is missing or older in other, or "" if there is none. It also
// returns "" if other was written to more recently: jobs delete old checkpoints, so missing files
// alone do not prove that a copy is outdated.
func (c hostCopy) aheadOf(other hostCopy) string {
	if names := notIn(other.tree, c.tree); len(names) > 0 && c.newest() >= other.newest() {
		return names[0]
	}
	return ""
}

// checkReplacedBy returns an error unless current is a separate copy that is at least as recent.
func (c hostCopy) checkReplacedBy(current hostCopy, dir string) error {
	if c.Exists && c.Inode == current.Inode {
		return refuse("%s and %s appear to share %q, so it is not an old copy; if their disks are separate, use rm in a job or on the host", c.host, current.host, c.Path)
	}
	if name := c.aheadOf(current); name != "" {
		return refusal(suggest.Textf("the copy on %s has newer or additional files, such as %q; to discard them, use rm in a job or on the host",
			c.host, name).
			With(suggest.RC("Copy that one, replacing any version on "+current.host,
				"cp", c.host+":"+path.Join(dir, name), current.host+":"+path.Join(dir, name))))
	}
	return nil
}

// checkMove checks that the volume's new location is not missing newer files from the location that
// jobs have used so far. It refuses the change if rc manages the directory, and otherwise warns.
func (a *adder) checkMove(ctx context.Context, host string) error {
	if a.listed == nil {
		return nil
	}
	dir, err := a.dirOf(ctx, *a.listed)
	sameLocation := err == nil && dir == a.dir && a.listed.IsOn(host)
	if err != nil || sameLocation {
		return err
	}
	oldHost := a.hostsOf(*a.listed)[0]
	old, err := a.readCopy(ctx, oldHost, dir)
	if err != nil { // a lost host must not prevent the move
		a.Warn(suggest.Of(err).Within("cannot check whether the previous copy has newer files: ", ""))
		return cmp.Or(context.Cause(ctx), ledger.KeepLocalCopies(dir, "."))
	}
	if !old.Added {
		return nil
	}
	next, err := a.readCopy(ctx, host, a.dir)
	if err != nil {
		return err
	}
	if name := old.aheadOf(next); name != "" {
		text := fmt.Sprintf("the previous copy has newer or additional files, such as %q", name)
		if !a.isManaged() {
			label := "Copy them, overwriting the files with the same names on " + host
			a.Warn(suggest.Text(text).With(suggest.Sequence(label, a.copyCommand(oldHost+":"+dir, host))))
			return nil
		}
		again, replace := a.commandWith(func(*AddOptions) {}), a.moveCommand(host, a.entry.Path)
		if a.entry.IsOn(oldHost) {
			replace = again
		}
		return refusal(suggest.Text(text).With(
			suggest.Sequence("Replace the copy on "+host,
				command("volume", "remove", host+":"+a.dir, "--delete"), replace),
			suggest.Sequence("Discard the previous one",
				command("volume", "remove", oldHost+":"+dir, "--delete"), again)))
	} else if names := append(notIn(next.tree, old.tree), notIn(old.tree, next.tree)...); len(names) > 0 {
		a.Warn(suggest.Textf("the copy on %s differs from the previous one, for example in %q; check that it has the files you want", host, names[0]))
	}
	return nil
}

// explainRetired returns the error for rc volume clear --on HOST when rc volume move has already
// moved the volume off that host.
func (s *Session) explainRetired(ctx context.Context, host, dir string) error {
	old := s.mover().trace(ctx, host, dir, "")
	switch {
	case old.err != nil:
		return old.err
	case old.isSuspended():
		return refusal(suggest.Textf("the move from %s has not finished, so its copy is still needed", host).
			With(suggest.RC("Finish it", "volume", "move", old.Trace.MovedTo.Names()[0])))
	case old.Trace.Retired == "":
		return failure.NotFound(fmt.Sprintf("%s has no copy of the volume", host), showVolumes)
	}
	return refusal(suggest.Textf("rc volume move has retired the copy on %s", host).
		With(suggest.Sequence("Delete it", old.deleteCommand(dir))))
}
