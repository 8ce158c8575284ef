package filecopy

import (
	"crypto/rand"
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// names finds the entries of a list that the destination cannot store under their names. That depends
// on the disk, not on the system: Linux mounts exFAT, and macOS has disks that keep case apart. So a
// doubtful name is tried on the disk.
type names struct {
	try      nameTrial
	accepted map[foldedName][]string // the last parts of the accepted paths
	storable map[[2]string]bool      // the directories and doubtful characters that have passed a trial
	omitted  map[string]bool         // paths
}

// nameTrial reports whether a directory of the destination can have a file with this name, and which of
// the other names would then open that file, if any.
type nameTrial func(dir, name string, others []string) (storable bool, alias string)

// foldedName is equal for all names in a directory that some disk treats as one.
type foldedName struct{ dir, name string }

const unsupportedName = "the destination does not support the name"

func newNames(try nameTrial) names {
	return names{try: try, accepted: map[foldedName][]string{}, storable: map[[2]string]bool{}, omitted: map[string]bool{}}
}

// admit records the next path of the list. It returns why the entry must be left out, or "".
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
	key, doubtful := foldedName{dir, fold(name)}, doubtfulCharacters(name)
	others := n.accepted[key]
	if slices.Contains(others, name) { // two sources have it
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

// fold removes the differences that disks ignore: case, the composition of accents (macOS), and dots
// and spaces at the end (Windows).
func fold(name string) string {
	name = norm.NFD.String(strings.TrimRight(name, ". "))
	name = strings.Map(func(r rune) rune { return unicode.ToLower(unicode.ToUpper(r)) }, name)
	return strings.ReplaceAll(name, "ß", "ss")
}

// doubtfulCharacters returns the characters of a name that some disk rejects.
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

// tryName is the nameTrial of a real disk. It uses a new directory, which inherits the rules of its
// parent. A disk that is full or read-only passes, so that the copy reports that.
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
