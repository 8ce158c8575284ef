package volumedir

import (
	"io/fs"
	"net/url"
	"path"
	"regexp"
	"strings"
)

// Kind is the role of a directory in rc-volumes/USER/PROJECT.
type Kind uint8

// The kinds of directories, with their names.
const (
	Live       Kind = iota + 1 // NAME
	Retired                    // .NAME.retired-TIMESTAMP
	Incomplete                 // .NAME.rc-part
	Deleting                   // .NAME.rc-deleted
)

const deletingSuffix = ".rc-deleted"

var hiddenNames = map[Kind]*regexp.Regexp{
	Retired:    regexp.MustCompile(`^\.([^.].*)\.retired-[0-9TZ-]+$`),
	Incomplete: regexp.MustCompile(`^\.([^.].*)\.rc-part$`),
	Deleting:   regexp.MustCompile(`^\.([^.].*)\.rc-deleted$`),
}

// Stored is a directory that contains a managed volume's files.
type Stored struct {
	Dir  string // rc-volumes/USER/PROJECT/NAME
	Kind Kind
	// Volume is the Dir of the volume that the directory belongs to. It satisfies IsManaged.
	Volume string
}

// ParseStored classifies a path relative to an account's home. It returns false for a SideDir and
// for anything else that rc does not create for a volume's files.
func ParseStored(dir string) (Stored, bool) {
	if IsManaged(dir) {
		return Stored{Dir: dir, Kind: Live, Volume: dir}, true
	}
	parent, name := path.Split(dir)
	for kind, pattern := range hiddenNames {
		if match := pattern.FindStringSubmatch(name); match != nil && fs.ValidPath(dir) && IsManaged(parent+match[1]) {
			return Stored{Dir: dir, Kind: kind, Volume: parent + match[1]}, true
		}
	}
	return Stored{}, false
}

// UserDir returns the USER element of s.Dir: the user's name, percent-encoded as in
// model.Volume.ForUser.
func (s Stored) UserDir() string { return strings.Split(s.Dir, "/")[1] }

// User returns the name of the user who owns the directory.
func (s Stored) User() string {
	if name, err := url.PathUnescape(s.UserDir()); err == nil {
		return name
	}
	return s.UserDir()
}

// Project returns the PROJECT element of s.Dir.
func (s Stored) Project() string { return path.Base(path.Dir(s.Dir)) }

// Overlaps reports whether a job can see files in dir, which is a Stored.Dir, if it mounts the host
// directory given as mounted. The paths are compared starting at the USER element, because
// rc-volumes can be a symlink.
func Overlaps(dir, mounted string) bool {
	if !strings.HasPrefix(mounted, "/") {
		mounted = "/" + mounted
	}
	own := strings.TrimPrefix(dir, Parent)
	project := path.Dir(own)
	return strings.Contains(mounted+"/", own+"/") || strings.HasSuffix(mounted, project) || strings.HasSuffix(mounted, "/"+Parent+path.Dir(project))
}
