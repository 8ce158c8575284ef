package mounttable

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rcd/internal/text/slashpath"
)

// Mount is a line of /proc/PID/mountinfo.
type Mount struct {
	ID, Parent string
	Device     string // equal for all mounts of one file system
	Point      string
	Type       string
	// Share is the source of a file system that is not local, such as nas:/home, without credentials.
	Share string
	// Receives reports whether mounts propagate into this mount, that is, whether it is a shared or
	// slave mount as defined in mount_namespaces(7).
	Receives bool
	// Personal reports whether a user other than root has mounted it through FUSE, as with sshfs.
	Personal bool
	ReadOnly bool
}

// localTypes depend on no server and no daemon.
var localTypes = []string{"ext2", "ext3", "ext4", "xfs", "btrfs", "bcachefs", "f2fs", "zfs", "vfat", "exfat", "ntfs3",
	"squashfs", "erofs", "overlay", "tmpfs", "ramfs", "rootfs", "devtmpfs", "proc", "sysfs"}

// IsLocal reports whether the file system is known to be on the host itself.
func (m Mount) IsLocal() bool { return slices.Contains(localTypes, m.Type) }

// IsAutomounter reports whether an access to the mount, or to an entry in it, mounts another file system.
func (m Mount) IsAutomounter() bool { return m.Type == "autofs" }

// Table is the mounts of one mount namespace. Its methods take clean, absolute paths without
// symbolic links.
type Table []Mount

// Read returns the mounts that the calling thread sees.
func Read() (Table, error) {
	text, err := os.ReadFile("/proc/thread-self/mountinfo")
	return Parse(string(text)), err
}

var unescaper = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`, `\043`, "#")

// userInfo matches the name and password in a source such as ftp://ann:secret@files/.
var userInfo = regexp.MustCompile(`(?s)//.*@`)

// Parse parses the format of /proc/PID/mountinfo, and skips malformed lines.
func Parse(text string) (t Table) {
	const fixedFields = 6
	for line := range strings.Lines(text) {
		before, after, ok := strings.Cut(line, " - ")
		fields := strings.Split(before, " ")
		if !ok || len(fields) < fixedFields {
			continue
		}
		m := Mount{ID: fields[0], Parent: fields[1], Device: fields[2], Point: unescaper.Replace(fields[4])}
		m.Type, after, _ = strings.Cut(after, " ")
		if !m.IsLocal() && !m.IsAutomounter() {
			source, _, _ := strings.Cut(after, " ")
			m.Share = userInfo.ReplaceAllString(unescaper.Replace(source), "//")
		}
		m.Receives = slices.ContainsFunc(fields[fixedFields:], func(tag string) bool {
			return strings.HasPrefix(tag, "shared:") || strings.HasPrefix(tag, "master:")
		})
		m.ReadOnly = slices.Contains(strings.Split(fields[fixedFields-1], ","), "ro")
		m.Personal = strings.HasPrefix(m.Type, "fuse") && hasUserOwner(after[strings.LastIndexByte(after, ' ')+1:])
		t = append(t, m)
	}
	return t
}

func hasUserOwner(options string) bool {
	return slices.ContainsFunc(strings.Split(strings.TrimSpace(options), ","), func(option string) bool {
		return strings.HasPrefix(option, "user_id=") && option != "user_id=0"
	})
}

// At returns the topmost mount at a mount point.
func (t Table) At(point string) (top Mount, found bool) {
	for _, m := range t {
		covers := func(other Mount) bool { return other.Point == point && other.Parent == m.ID && other.ID != m.ID }
		if m.Point == point && !slices.ContainsFunc(t, covers) {
			top, found = m, true
		}
	}
	return top, found
}

// Containing returns the mount that a path is in. In a chroot, that can be the zero value.
func (t Table) Containing(path string) Mount {
	for ; ; path = filepath.Dir(path) {
		if m, found := t.At(path); found || path == filepath.Dir(path) {
			return m
		}
	}
}

// Below returns the mounts inside a directory, without those at the directory itself.
func (t Table) Below(dir string) (below Table) {
	for _, m := range t {
		if m.Point != dir && slashpath.Within(m.Point, dir) {
			below = append(below, m)
		}
	}
	return below
}

// AutomountsIn reports whether an automounter can mount file systems inside a directory.
func (t Table) AutomountsIn(dir string) bool {
	return t.Containing(dir).IsAutomounter() || slices.ContainsFunc(t.Below(dir), Mount.IsAutomounter)
}

// IsAutomounted reports whether m is at or below a directory that an automounter manages.
func (t Table) IsAutomounted(m Mount) bool {
	return slices.ContainsFunc(t, func(above Mount) bool {
		return above.IsAutomounter() && slashpath.Within(m.Point, above.Point)
	})
}

// ParseFstab parses text in the format of /etc/fstab, and returns its mount points. Each value
// reports whether the entry is mounted automatically rather than by hand.
func ParseFstab(text string) map[string]bool {
	points := map[string]bool{}
	for line := range strings.Lines(text) {
		fields := strings.FieldsFunc(strings.TrimRight(line, "\r\n"), func(r rune) bool { return r == ' ' || r == '\t' })
		if len(fields) < 3 || strings.HasPrefix(fields[0], "#") || !filepath.IsAbs(fields[1]) {
			continue
		}
		var options []string
		if len(fields) > 3 {
			options = strings.Split(fields[3], ",")
		}
		automatic := !slices.Contains(options, "noauto") || slices.Contains(options, "x-systemd.automount")
		points[filepath.Clean(unescaper.Replace(fields[1]))] = automatic
	}
	return points
}

// FstabLine returns the number of the last line that lists a mount point, counted from 1, or 0.
func FstabLine(text, point string) (number int) {
	for i, line := range strings.Split(text, "\n") {
		if _, listed := ParseFstab(line)[point]; listed {
			number = i + 1
		}
	}
	return number
}
