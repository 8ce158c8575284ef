package workdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
	"rcd/internal/testing/seed"
)

// tamperer changes a job's directory. Its errors do not matter, because an earlier change may have
// removed the path, and file systems differ in what they support.
type tamperer struct {
	outside string   // a directory on the same file system
	moved   int      // how many names in outside are taken
	later   []func() // what surviving processes do once the next job has started
}

// keepingTime runs change, and then restores a path's mtime.
func keepingTime(path string, change func()) {
	if info, err := os.Lstat(path); err == nil {
		change()
		_ = os.Chtimes(path, time.Time{}, info.ModTime())
	}
}

func withOpen(path string, flag int, use func(fd int)) {
	if fd, err := unix.Open(path, flag|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
		use(fd)
		_ = unix.Close(fd)
	}
}

func scribble(path string) {
	withOpen(path, unix.O_WRONLY, func(fd int) { _, _ = unix.Pwrite(fd, []byte("?"), 0) })
}

// mapped maps the start of a file, and reads it. The result is nil for an empty or missing file.
func mapped(path string) (data []byte) {
	withOpen(path, unix.O_RDWR, func(fd int) {
		if n, _ := unix.Pread(fd, make([]byte, 1), 0); n == 1 {
			data, _ = unix.Mmap(fd, 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_POPULATE)
		}
	})
	return data
}

// setACL grants user 4242 the group's permissions, which leaves the mode unchanged.
func setACL(path, name string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	const version, owner, user, group, mask, other = 2, 0x01, 0x02, 0x04, 0x10, 0x20
	mode, acl := uint16(info.Mode().Perm()), binary.LittleEndian.AppendUint32(nil, version)
	for _, e := range [][2]uint16{{owner, mode >> 6}, {user, mode >> 3}, {group, mode >> 3}, {mask, mode >> 3}, {other, mode}} {
		acl, _ = binary.Append(acl, binary.LittleEndian, [4]uint16{e[0], e[1] & 7, 4242, 0})
	}
	return unix.Lsetxattr(path, name, acl, 0)
}

func setNoDump(path string) {
	const noDump = 0x40 // FS_NODUMP_FL
	withOpen(path, unix.O_RDONLY, func(fd int) {
		if flags, err := unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS); err == nil {
			_ = unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, int(flags|noDump))
		}
	})
}

// changes returns, by name, the ways to change a file or directory. other is another entry of the same type.
func (c *tamperer) changes(path, other string) map[string]func() {
	away := func() string {
		c.moved++
		return filepath.Join(c.outside, fmt.Sprint(c.moved))
	}
	remove := func() {
		if _, err := os.Lstat(path); err == nil { // RemoveAll would block on a parent that is a pipe
			_ = os.RemoveAll(path)
		}
	}
	keepOpen := func(flag int, use func(fd int)) {
		if fd, err := unix.Open(path, flag|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0); err == nil {
			c.later = append(c.later, func() { use(fd); _ = unix.Close(fd) })
		}
	}
	return map[string]func(){
		"write":         func() { scribble(path) },
		"restored time": func() { keepingTime(path, func() { scribble(path) }) },
		"truncate":      func() { withOpen(path, unix.O_WRONLY|unix.O_TRUNC, func(int) {}) },
		"punch a hole": func() {
			keepingTime(path, func() {
				withOpen(path, unix.O_WRONLY, func(fd int) { _ = unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 1) })
			})
		},
		"mmap": func() {
			if data := mapped(path); data != nil {
				data[0] = '?'
				_ = unix.Munmap(data)
			}
		},
		"mmap during the next job": func() {
			if data := mapped(path); data != nil {
				c.later = append(c.later, func() { pokeMapping(data) })
			}
		},
		"write during the next job": func() {
			keepOpen(unix.O_WRONLY, func(fd int) { _, _ = unix.Pwrite(fd, []byte("?"), 0) })
		},
		"use a read-only descriptor during the next job": func() {
			keepOpen(unix.O_RDONLY, func(fd int) { _, _ = unix.Fchmod(fd, 0o777), unix.Mkdirat(fd, "late", 0o755) })
		},
		"hard link": func() {
			if link := away(); os.Link(path, link) == nil {
				c.later = append(c.later, func() { scribble(link) })
			}
		},
		"write through a temporary link": func() {
			if link := away(); os.Link(path, link) == nil {
				keepingTime(link, func() { scribble(link) })
				_ = os.Remove(link)
			}
		},
		"times":        func() { _ = os.Chtimes(path, time.Unix(5, 0), time.Unix(5, 0)) },
		"mode":         func() { _ = os.Chmod(path, 0o707) },
		"setgid":       func() { _ = os.Chmod(path, 0o755|fs.ModeSetgid) },
		"group":        func() { _ = os.Lchown(path, -1, 4242) },
		"attribute":    func() { _ = unix.Lsetxattr(path, "user.note", []byte("x"), 0) },
		"ACL":          func() { _ = setACL(path, "system.posix_acl_access") },
		"default ACL":  func() { _ = setACL(path, "system.posix_acl_default") },
		"inode flag":   func() { setNoDump(path) },
		"delete":       remove,
		"rename":       func() { _ = os.Rename(path, path+".moved") },
		"swap":         func() { _ = unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, other, unix.RENAME_EXCHANGE) },
		"add a result": func() { _ = os.Mkdir(path+".new", 0o755) },
		"replace with a pipe": func() {
			remove()
			_ = unix.Mkfifo(path, 0o644)
		},
		"replace with a symlink to itself": func() {
			if target := away(); os.Rename(path, target) == nil {
				_ = os.Symlink(target, path)
			}
		},
	}
}

// pokeMapping writes to a mapping and removes it. It survives a file that has been truncated.
func pokeMapping(data []byte) {
	defer func() { _, _ = recover(), unix.Munmap(data) }()
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	data[0] = '?'
}

// describeTree returns everything that a job can observe about the entries of a directory, by path.
func describeTree(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		var s unix.Stat_t
		if err = errors.Join(err, unix.Lstat(path, &s)); err != nil || path == dir {
			return err
		}
		var data []byte
		var flags uint32
		if e.Type().IsRegular() {
			data, err = os.ReadFile(path)
		}
		withOpen(path, unix.O_RDONLY, func(fd int) { flags, _ = unix.IoctlGetUint32(fd, unix.FS_IOC_GETFLAGS) })
		target, _ := os.Readlink(path)
		attributes := make([]byte, 1024)
		n, _ := unix.Llistxattr(path, attributes)
		all[path[len(dir)+1:]] = fmt.Sprintf("mode %o, owner %d:%d, %d links, time %d, flags %x, attributes %q, data %.8s%s",
			s.Mode, s.Uid, s.Gid, s.Nlink, s.Mtim.Nano(), flags, attributes[:max(n, 0)], bundle.SumOf(data), target)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// writtenFiles describes a job's results. It only names directories, whose times stripping changes.
func (h *host) writtenFiles(j Job) map[string]string {
	all, written := describeTree(h.t, h.Path(j)), map[string]string{}
	for e, err := range h.Results(h.t.Context(), j, Selection{}) {
		h.must(err)
		name := string(e.Path)
		if e.Type == bundle.Dir {
			written[name] = ""
		} else {
			written[name] = all[name]
		}
	}
	return written
}

func (h *host) wantSame(what string, got, want map[string]string, story []string) {
	h.t.Helper()
	for _, name := range slices.Concat(slices.Collect(maps.Keys(want)), slices.Collect(maps.Keys(got))) {
		if g, ok := got[name]; !ok || g != want[name] {
			h.t.Fatalf("%s: %s has\n%s\nwant\n%s\nafter:\n%s", what, name, g, want[name], strings.Join(story, "\n"))
		}
	}
}

// runTamperingJobs runs jobs that change their inputs at random, and compares each directory with a
// fresh extraction. It returns how many files the jobs inherited.
func (h *host) runTamperingJobs(random *rand.Rand, jobs uint64) (inherited int) {
	dirs := []string{"a", "a/b", "c", "d"}
	files, names := map[string]string{}, []string{}
	for _, dir := range append(dirs, ".") {
		for i, size := range []int{0, 1, 100, 100, 100, 3 * testObject} {
			name := filepath.Join(dir, fmt.Sprint("f", i))
			files[name], names = strings.Repeat(name, size)[:size], append(names, name)
		}
	}
	c := &tamperer{outside: filepath.Join(h.base, "outside")}
	h.must(os.Mkdir(c.outside, 0o755))
	ways := slices.Sorted(maps.Keys(c.changes("", "")))
	var story []string
	var previous Job
	var results map[string]string
	for number := range jobs {
		if name := names[random.IntN(len(names))]; files[name] != "" { // an edit that keeps the size and time
			files[name] = files[name][:len(files[name])-1] + fmt.Sprint(number%10)
		}
		b, part := h.project(number+1, files)
		if random.IntN(2) == 0 {
			h.Sweep(h.t.Context(), time.Time{})
		}
		inherited += h.inherits(b)
		if number > 0 {
			h.wantSame("the previous job's results", h.writtenFiles(previous), results, story)
		}
		for _, act := range c.later {
			act()
		}
		c.later = nil
		fresh, err := os.MkdirTemp(h.base, "")
		h.must(err)
		h.must(unpack.Tree(h.t.Context(), part.Manifest, part.Source, fresh, unpack.Options{}))
		h.wantSame("the new directory", describeTree(h.t, h.Path(b.Job)), describeTree(h.t, fresh), story)
		h.wantSame("the new job's results", h.writtenFiles(b.Job), nil, story)
		h.must(os.RemoveAll(fresh))

		story = nil
		// The first job tries every way on files, and the second on directories, so that each is covered with any seed.
		count := 1 + random.IntN(12)
		if number <= 1 {
			count = len(ways)
		}
		for i := range count {
			among := [][]string{names, names, names, dirs}[random.IntN(4)]
			way, name, other := ways[random.IntN(len(ways))], among[random.IntN(len(among))], among[random.IntN(len(among))]
			switch number {
			case 0:
				way, name, other = ways[i], names[i], names[len(ways)]
			case 1:
				way, name, other = ways[i], dirs[i%len(dirs)], dirs[(i+1)%len(dirs)]
			}
			story = append(story, fmt.Sprintf("%s: %s (%s)", way, name, other))
			c.changes(filepath.Join(h.Path(b.Job), name), filepath.Join(h.Path(b.Job), other))[way]()
		}
		previous, results = b.Job, h.writtenFiles(b.Job)
		h.end(b)
	}
	for _, act := range c.later {
		act()
	}
	return inherited
}

func TestNothingThatAJobChangesReachesTheNext(t *testing.T) {
	h := newRecyclingHost(t, t.TempDir())
	h.tracksChanges = tracksChanges
	inherited := h.runTamperingJobs(seed.Rand(t, 1), 60)
	if want := tracksChanges(h.base); (inherited > 0) != want {
		t.Errorf("the jobs inherited %d files; recycling is enabled: %t", inherited, want)
	}
}

func TestNothingThatAJobChangesReachesTheNextOnAnyFileSystem(t *testing.T) {
	if !hasOwnAccounts(t) { // also provides a mount namespace
		return
	}
	const loop = ` "$1" && mount -o loop "$1" "$2"`
	for name, c := range map[string]struct {
		mount    string
		jobs     uint64
		recycles bool
	}{
		"ext4":                    {"mkfs.ext4 -q" + loop, 40, true},
		"ext4 with whole seconds": {"mkfs.ext4 -q -I 128" + loop, 3, true},
		"XFS":                     {"mkfs.xfs -q" + loop, 40, true},
		"tmpfs":                   {`mount -t tmpfs tmpfs "$2"`, 40, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
			mount := exec.CommandContext(t.Context(), "sh", "-ec", `truncate -s 300M "$1"; `+c.mount, "sh", image, dir)
			if out, err := mount.CombinedOutput(); err != nil {
				t.Skipf("cannot mount the file system: %v\n%s", err, out)
			}
			t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
			h := newRecyclingHost(t, dir)
			h.tracksChanges = tracksChanges
			inherited := h.runTamperingJobs(seed.Rand(t, 2), c.jobs)
			t.Logf("the jobs inherited %d files", inherited)
			if (inherited > 0) != c.recycles {
				t.Errorf("the jobs inherited %d files; want some: %t", inherited, c.recycles)
			}
		})
	}
}
