package filecopy

import (
	"crypto/rand"
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"rcd/internal/files/filename"
)

// names detects file names that the destination rejects or treats as duplicates. The rules depend
// on the file system rather than the operating system: Linux can mount exFAT, and macOS volumes can
// be case-sensitive. Questionable names are therefore tested on the destination itself.
type names struct {
	try      nameTrial
	accepted map[foldedName][]string // base names accepted so far
	storable map[[2]string]bool      // {directory, doubtful characters} pairs that passed a test
	omitted  map[string]bool         // skipped paths
}

// nameTrial tests whether name can be created in the destination directory dir. If one of others
// would refer to the same file, it is returned as alias.
type nameTrial func(dir, name string, others []string) (storable bool, alias string)

// foldedName is a map key that groups the names in a directory that might collide.
type foldedName struct{ dir, name string }

const unsupportedName = "the destination does not support the name"

func newNames(try nameTrial) names {
	return names{try: try, accepted: map[foldedName][]string{}, storable: map[[2]string]bool{}, omitted: map[string]bool{}}
}

// admit checks and records the next listed path. It returns the reason to skip the entry, or "" to
// accept it.
func (n *names) admit(entry string) (problem string) {
	defer func() {
		if problem != "" {
			n.omitted[entry] = true
		}
	}()
	dir, name := path.Dir(entry), path.Base(entry)
	if n.omitted[dir] {
		return "its directory was skipped"
	}
	if !possible(entry) {
		return unsupportedName
	}
	key, doubtful := foldedName{dir, filename.Fold(name)}, doubtfulCharacters(name)
	others := n.accepted[key]
	if slices.Contains(others, name) { // two sources contain the same path
		return ""
	}
	mayBeUnsupported := doubtful != "" && !n.storable[[2]string{dir, doubtful}]
	if len(others) > 0 || mayBeUnsupported {
		storable, alias := n.try(dir, name, others)
		if !storable {
			return unsupportedName
		}
		if alias != "" {
			return "the destination treats it as the same name as " + path.Join(dir, alias) + "; copy it separately, with another name"
		}
		n.storable[[2]string{dir, doubtful}] = true
	}
	n.accepted[key] = append(others, name)
	return ""
}

// doubtfulCharacters returns the characters in name that some file systems reject.
func doubtfulCharacters(name string) string {
	var found []rune
	for i, r := range name {
		trailing := i == len(name)-1 && (r == '.' || r == ' ')
		if trailing || r < ' ' || r == utf8.RuneError || strings.ContainsRune(`"*:<>?\|`, r) {
			found = append(found, r)
		}
	}
	return string(found)
}

// tryName implements nameTrial by creating the file in a temporary subdirectory, which inherits its
// parent's naming rules. If the disk is full or read-only, the name is accepted so that the copy
// reports the real problem.
func (t *target) tryName(dir, name string, others []string) (storable bool, alias string) {
	scratch := path.Join(dir, partName(rand.Text(), 0))
	if t.root.Mkdir(scratch, ownerBits) != nil {
		return true, ""
	}
	defer func() { _ = t.root.RemoveAll(scratch) }()
	f, err := t.root.OpenFile(path.Join(scratch, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT), ""
	}
	_ = f.Close() // it is empty
	for _, other := range others {
		if _, err := t.root.Lstat(path.Join(scratch, other)); err == nil {
			return true, other
		}
	}
	return true, ""
}
