package proc

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/text/slashpath"
)

// Errors of cgroups.
var (
	// ErrNoCgroup means that this process cannot create a cgroup for a job: no cgroup v2 hierarchy
	// is mounted in which it can see itself, or it lacks permission. Nothing was created.
	ErrNoCgroup = errors.New("no cgroup v2 for jobs")
	// ErrPopulated means that a cgroup cannot be removed yet, because it contains a process.
	ErrPopulated = errors.New("a process is still in the cgroup")
)

// ownerAttr is the extended attribute with the owner of a job's cgroup. Installations that share a
// machine must not remove each other's cgroups.
const ownerAttr = "user.rc.job"

// cgroupPrefix is the start of the name of a job's cgroup, rc-JOB-ID, where ID is the ID of the job's
// mark.
const cgroupPrefix = "rc-"

// jobsUnit is the systemd unit whose cgroup contains those of the jobs. No process is directly in it, so
// the kernel can count the memory of each job. In the cgroup of the agent's own unit, this would prevent
// systemd from starting the agent again while a job runs.
const jobsUnit = "rcd-jobs.service"

// removePatience is how long to retry the removal of an empty cgroup: the kernel reports the last
// process as gone shortly before it allows the removal.
const removePatience = 200 * time.Millisecond

// MakeCgroup creates an empty cgroup for a job and returns its path. It is in the cgroup of jobsUnit if
// that is next to the caller's own, otherwise below the caller's own. mark is the random mark of the
// job, owner the directory of the job, which JobCgroups returns later. The caller stays in its own
// cgroup. The error wraps ErrNoCgroup.
func MakeCgroup(job, mark, owner string) (string, error) {
	own, err := ownCgroup()
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrNoCgroup, err)
	}
	path := filepath.Join(jobsCgroup(own), cgroupName(job, mark))
	if err := makeJobCgroup(path, owner); err != nil {
		return "", fmt.Errorf("%w: %w", ErrNoCgroup, err)
	}
	return path, nil
}

// PlannedCgroup returns the path that MakeCgroup returns if it succeeds, or MakeCgroupIn unless share
// is nil. It creates nothing, and returns "" if the caller has no cgroup that it may change.
func PlannedCgroup(share *Share, job, mark string) string {
	own, err := ownCgroup()
	switch {
	case err != nil, unix.Access(own, unix.W_OK) != nil: // on a read-only mount, a missing one cannot be removed
		return ""
	case share != nil:
		return filepath.Join(filepath.Dir(own), jobsUnit, leasesName, share.Lease, cgroupName(job, mark))
	}
	return filepath.Join(jobsCgroup(own), cgroupName(job, mark))
}

func makeJobCgroup(path, owner string) error {
	if err := unix.Mkdir(path, 0o755); err != nil {
		return fmt.Errorf("make %s: %w", path, err)
	}
	// A kernel without this attribute (before 5.7) cannot start a process in a cgroup either.
	if err := unix.Setxattr(path, ownerAttr, []byte(owner), 0); err != nil {
		return fmt.Errorf("mark %s: %w", path, errors.Join(err, unix.Rmdir(path)))
	}
	return nil
}

// jobsCgroup returns the cgroup for the cgroups of new jobs.
func jobsCgroup(own string) string {
	dir := filepath.Join(filepath.Dir(own), jobsUnit)
	if !slashpath.Within(dir, cgroupRoot()) || unix.Access(dir, unix.W_OK) != nil {
		return own
	}
	return dir
}

// RemoveCgroup removes the cgroup of a job, with the cgroups that the job has created in it. It
// returns nil if there is none. It returns ErrPopulated if one of them contains a process; empty
// ones may be removed then. It takes up to 0.2 s if the kernel is slow.
func RemoveCgroup(path string) error {
	if !isJobCgroup(filepath.Base(path)) {
		return fmt.Errorf("remove cgroup: %s is not the cgroup of a job", path)
	}
	for deadline := time.Now().Add(removePatience); ; time.Sleep(removePatience / 20) {
		populated, err := cgroupPopulated(path)
		if err != nil {
			return fmt.Errorf("remove cgroup: %w", err)
		}
		if populated {
			return fmt.Errorf("remove cgroup %s: %w", path, ErrPopulated)
		}
		err = removeBelow(path)
		if err == nil || errors.Is(err, unix.ENOENT) {
			if dir := filepath.Dir(path); isLeaseCgroup(dir) {
				_ = unix.Rmdir(dir) // fails while the lease has another job
			}
			return nil
		}
		if !errors.Is(err, unix.EBUSY) || time.Now().After(deadline) {
			return fmt.Errorf("remove cgroup %s: %w", path, err)
		}
	}
}

func removeBelow(path string) error {
	subs, err := subCgroups(path)
	if err != nil {
		return err
	}
	for _, sub := range subs {
		if err := removeBelow(sub); err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return unix.Rmdir(path)
}

func cgroupName(job, mark string) string { return cgroupPrefix + job + "-" + MarkID(mark) }

func isJobCgroup(name string) bool {
	rest, ok := strings.CutPrefix(name, cgroupPrefix)
	return ok && strings.Contains(rest, "-") && isMark(markIDOf(name))
}

// markIDOf returns the ID in the name of a job's cgroup.
func markIDOf(name string) string { return name[strings.LastIndexByte(name, '-')+1:] }

// cgroupRoot returns the directory of the cgroup v2 hierarchy, or "" if there is none. On a hybrid
// host, it is beside the hierarchies of version 1.
func cgroupRoot() string {
	for _, path := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if onCgroupFS(path) {
			return path
		}
	}
	return ""
}

// ownCgroup returns the directory of the caller's cgroup.
func ownCgroup() (string, error) { return cgroupOfProcess(0) }

// cgroupOfProcess returns the directory of the cgroup of a process; PID 0 is the caller.
func cgroupOfProcess(pid int) (string, error) {
	who := "self"
	if pid != 0 {
		who = strconv.Itoa(pid)
	}
	data, err := os.ReadFile("/proc/" + who + "/cgroup")
	if err != nil {
		return "", fmt.Errorf("find own cgroup: %w", err)
	}
	root := cgroupRoot()
	for line := range strings.Lines(string(data)) {
		path, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "0::/")
		if ok && root != "" && (path == "" || filepath.IsLocal(path)) { // a path with .. is outside of the namespace
			return filepath.Join(root, path), nil
		}
	}
	return "", errors.New("no hierarchy at /sys/fs/cgroup shows this process")
}

func onCgroupFS(path string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(path, &fs) == nil && fs.Type == unix.CGROUP2_SUPER_MAGIC
}

// cgroupLimit limits the number of cgroups of one job whose processes are read. A job may create
// any number. The processes in the others are not listed, but the job does not count as ended,
// because the kernel reports whether the whole hierarchy contains a process.
const cgroupLimit = 4096

// cgroupPopulated reports whether the cgroup, or one below it, contains a process, even one that
// the caller cannot see. Zombies do not count. It returns false if the cgroup has been removed.
func cgroupPopulated(path string) (bool, error) {
	raw, err := os.ReadFile(filepath.Join(path, "cgroup.events"))
	if isGone(err) {
		if root := cgroupRoot(); root == "" || !slashpath.Within(path, root) { // nothing is known about it
			return false, fmt.Errorf("find cgroup %s: it is in no hierarchy at /sys/fs/cgroup", path)
		}
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read cgroup: %w", err)
	}
	for line := range strings.Lines(string(raw)) {
		if value, ok := strings.CutPrefix(line, "populated "); ok {
			return strings.TrimSpace(value) != "0", nil
		}
	}
	return false, fmt.Errorf("read cgroup: %s/cgroup.events has no value for populated", path)
}

// isGone reports whether err means that a cgroup is being removed or has been removed.
func isGone(err error) bool { return errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENODEV) }

// cgroupPIDs returns the PIDs in the cgroup and all below it, in no order. It returns 0 for each
// process outside of the caller's PID namespace. A process that enters or leaves meanwhile may be
// missing.
func cgroupPIDs(path string) ([]int, error) {
	var pids []int
	todo := []string{path}
	for n := 0; len(todo) > 0 && n < cgroupLimit; n++ {
		dir := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		raw, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
		if isGone(err) || errors.Is(err, unix.EOPNOTSUPP) { // the parent of a threaded cgroup lists its processes
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read cgroup: %w", err)
		}
		for _, field := range bytes.Fields(raw) {
			pid, err := strconv.Atoi(string(field))
			if err != nil {
				return nil, fmt.Errorf("read cgroup %s: %w", dir, err)
			}
			pids = append(pids, pid)
		}
		subs, err := subCgroups(dir)
		if err != nil {
			return nil, fmt.Errorf("read cgroup: %w", err)
		}
		todo = append(todo, subs...)
	}
	return pids, nil
}

// subCgroups returns the direct children of a cgroup, or none if it has been removed.
func subCgroups(path string) (subs []string, err error) {
	entries, err := os.ReadDir(path)
	if isGone(err) {
		return nil, nil
	}
	for _, e := range entries {
		if e.IsDir() {
			subs = append(subs, filepath.Join(path, e.Name()))
		}
	}
	return subs, err
}

// killCgroup makes the kernel kill all processes in the cgroup and below it at once, including
// those that are being forked. It does nothing if the caller or one of its ancestors is in the
// cgroup. It ignores errors, because the caller then sends signals to each process and checks the
// result.
func killCgroup(path string) {
	pids, err := cgroupPIDs(path)
	if err != nil {
		return
	}
	own := selfAndParents()
	if slices.ContainsFunc(pids, func(pid int) bool { return own[pid] }) {
		return
	}
	// Available since kernel 5.14, but not for threaded cgroups.
	_ = os.WriteFile(filepath.Join(path, "cgroup.kill"), []byte("1"), 0)
}

// selfAndParents returns the PIDs of the caller and its ancestors, and 1. It is limited, because data that
// changes while it is read may contain a loop.
func selfAndParents() map[int]bool {
	line := map[int]bool{1: true}
	for pid := os.Getpid(); pid > 0 && len(line) < ancestorLimit; {
		line[pid] = true
		p, err := readStat(pid)
		if err != nil || line[p.Parent] {
			break
		}
		pid = p.Parent
	}
	return line
}

// JobCgroup is a cgroup that an installation on this machine has created for a job.
type JobCgroup struct {
	Path      string
	Owner     string // the job's directory; empty if it cannot be read
	Populated bool   // it, or a cgroup below it, contains a process
}

// JobCgroups returns the cgroups of jobs on this machine, in no order, including those of other
// installations. It omits the cgroup in which the caller runs, but not those below it. It also omits
// cgroups that were created neither by root nor by the caller's user, because any user with a part of
// the hierarchy can choose such a name.
func JobCgroups() ([]JobCgroup, error) {
	root := cgroupRoot()
	if root == "" {
		return nil, nil
	}
	own, _ := ownCgroup()
	var list []JobCgroup
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case isGone(err), errors.Is(err, unix.ENAMETOOLONG): // MakeCgroup cannot create one there either
			return nil
		case err != nil:
			return err
		case !d.IsDir() || !isJobCgroup(d.Name()) || slashpath.Within(own, path) || !trusted(d):
			return nil
		}
		c := JobCgroup{Path: path, Owner: ownerOf(path)}
		c.Populated, err = cgroupPopulated(path)
		list = append(list, c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("find cgroups of jobs: %w", err)
	}
	return list, nil
}

// trusted reports whether root or the caller's user has created a directory.
func trusted(d fs.DirEntry) bool {
	info, err := d.Info()
	if err != nil {
		return false // it has been removed
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && (stat.Uid == 0 || int(stat.Uid) == os.Geteuid())
}

// IsJobCgroup reports whether the cgroup at path exists and was created for a job, rather than by
// another program after the job's cgroup was removed.
func IsJobCgroup(path string) bool { return ownerOf(path) != "" }

func ownerOf(path string) string {
	raw := make([]byte, unix.PathMax)
	n, err := unix.Getxattr(path, ownerAttr, raw)
	if err != nil {
		return ""
	}
	return string(raw[:n])
}

// HierarchyPath returns the path of a cgroup within its hierarchy, as in /proc/PID/cgroup.
func HierarchyPath(path string) string { return strings.TrimPrefix(path, cgroupRoot()) }
