package volumedir

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
)

// IsManaged reports whether a volume's Dir has the form rc-volumes/USER/PROJECT/NAME. rc creates no
// other directories. The fixed depth keeps one such volume from containing another.
func IsManaged(dir string) bool {
	elements := strings.Split(dir, "/")
	if !fs.ValidPath(dir) || len(elements) != 4 {
		return false
	}
	mayBeStagingDir := strings.HasPrefix(elements[3], ".")
	return elements[0] == Parent && !mayBeStagingDir
}

// CheckManaged returns an error unless dir satisfies IsManaged and contains no symbolic link below
// Parent. Parent itself can be a link, for example to a larger disk.
func (o Owner) CheckManaged(dir string) error {
	if !IsManaged(dir) {
		return fmt.Errorf("%q is not a volume in ~/%s; to use an existing directory, add it with --dir", dir, Parent)
	}
	parent, err := withoutLinks(Resolve(o.Home, Parent))
	if err != nil {
		return err
	}
	resolved, err := withoutLinks(Resolve(o.Home, dir))
	if err != nil {
		return err
	}
	if resolved != filepath.Join(parent, strings.TrimPrefix(dir, Parent)) {
		return fmt.Errorf("%q leads through a symbolic link to %q; if that is intended, add it with --dir", dir, resolved)
	}
	return nil
}

// CheckNotHome returns an error if dir is the account's home, or contains it.
func (o Owner) CheckNotHome(dir string) error {
	home, err := withoutLinks(o.Home)
	if err != nil {
		return err
	}
	resolved, err := withoutLinks(Resolve(o.Home, dir))
	if err != nil {
		return err
	}
	if below, err := filepath.Rel(resolved, home); err == nil && filepath.IsLocal(below) {
		return fmt.Errorf("%q contains the entire home of the job's account; choose a subdirectory", resolved)
	}
	return nil
}
