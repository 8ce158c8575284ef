package volume

import (
	"context"
	"fmt"

	"rcd/filecopy"
)

// This file compares the copies of a volume that moves, so that an outdated one does not win.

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

// aheadOf returns a file that is missing or older in other. It returns "" if there is none, or if other
// was written more recently: jobs delete old checkpoints, so missing files alone prove nothing.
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
		return refuse("the copy on %s has newer or additional files, such as %q; to discard them, use rm in a job or on the host. Copy them: %s",
			c.host, name, command("cp", c.host+":"+dir+"/", current.host+":"+dir))
	}
	return nil
}

// checkMove compares a newly registered location with the one that jobs have used so far.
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
		a.Warn("cannot check whether the previous copy has newer files: " + err.Error())
		return context.Cause(ctx)
	}
	if !old.Added {
		return nil
	}
	next, err := a.readCopy(ctx, host, a.dir)
	if err != nil {
		return err
	}
	if name := old.aheadOf(next); name != "" {
		text := fmt.Sprintf("the previous copy has newer or additional files, such as %q. Copy them: %s", name, a.copyCommand(oldHost+":"+dir, host))
		if a.isManaged() {
			return refuse("%s && %s   To switch without them, edit %s", text, a.commandWith(func(*AddOptions) {}), a.File.Name)
		}
		a.Warn(text)
	} else if names := append(notIn(next.tree, old.tree), notIn(old.tree, next.tree)...); len(names) > 0 {
		a.Warn(fmt.Sprintf("the copy on %s differs from the previous one, for example in %q; check that it has the files you want", host, names[0]))
	}
	return nil
}
