package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// leasesName is the cgroup in jobsUnit that contains one cgroup for each lease, which contains those of its
// jobs. systemd resets the limits of the unit's own cgroup, and they belong to the operator.
const leasesName = "leases"

// shareAttr is the extended attribute with the share of a lease's cgroup, as DEVICES/HOSTDEVICES.
const shareAttr = "user.rc.share"

// slotsAttr replaces shareAttr on a host with slots. The guard may be the shim of an earlier build, which
// reads only shareAttr. So that has a share which is not smaller.
const (
	slotsAttr   = "user.rc.slots"
	slotsFormat = "%d %d %d %t" // Devices, HostDevices, Slots, InSlot
)

// partsAttr stores Share.Parts for a lease on a part of a GPU. Only cpu.weight depends on it.
const partsAttr = "user.rc.parts"

// shareControllers are the controllers that enforce shares, with what a kernel needs to have them.
var shareControllers = []struct{ name, fix string }{
	{"cpu", "use a kernel with CONFIG_CGROUP_SCHED"},
	{"memory", "boot with cgroup_enable=memory and without cgroup_disable=memory"},
	{"pids", "use a kernel with CONFIG_CGROUP_PIDS"},
}

// Enforcement is what a host can enforce of the shares.
type Enforcement struct {
	Resources []string // of cpu, memory and pids, in this order
	// Problem says why a resource is missing, and Fix what an operator can do; "" if none is.
	Problem, Fix string
}

// CheckShares returns what can be enforced for the jobs of the agent with a PID, given the permissions of
// the caller. For PID 0 it assumes an agent in the slice of jobsUnit, whichever that is. It changes nothing.
func CheckShares(agent int) Enforcement {
	root := cgroupRoot()
	if root == "" || filepath.Base(root) == "unified" {
		return Enforcement{Problem: "the cgroup controllers of this host are not in cgroup v2", Fix: "boot with systemd.unified_cgroup_hierarchy=1"}
	}
	jobs := ""
	if agent == 0 {
		jobs = findJobsUnit(root)
	} else if own, err := cgroupOfProcess(agent); err == nil {
		jobs = filepath.Join(filepath.Dir(own), jobsUnit)
	}
	if _, err := unix.Getxattr(jobs, shareAttr, nil); errors.Is(err, unix.EOPNOTSUPP) {
		return Enforcement{Problem: "the kernel cannot start a process in a cgroup", Fix: "use Linux 5.7 or later"}
	}
	return enforcementIn(jobs)
}

// findJobsUnit returns the cgroup of jobsUnit in a slice or in those below it, "" if there is none.
func findJobsUnit(slice string) string {
	subs, _ := subCgroups(slice)
	for _, sub := range subs {
		if filepath.Base(sub) == jobsUnit {
			return sub
		}
		if strings.HasSuffix(sub, ".slice") {
			if found := findJobsUnit(sub); found != "" {
				return found
			}
		}
	}
	return ""
}

// enforcementIn returns what can be enforced in the cgroup of jobsUnit.
func enforcementIn(jobs string) (e Enforcement) {
	// The kernel permits controllers only below a cgroup without processes.
	switch err := unix.Access(jobs, unix.W_OK); {
	case errors.Is(err, unix.ENOENT), textIn(filepath.Join(jobs, "cgroup.procs")) != "":
		return Enforcement{Problem: jobsUnit + " does not run in the slice of the agent",
			Fix: "install and start the shipped " + jobsUnit + " and rcd-agent.service, with the same Slice="}
	case err != nil:
		return Enforcement{Problem: "the cgroup of " + jobsUnit + " is not writable", Fix: "run the agent as root"}
	}
	available := strings.Fields(textIn(filepath.Join(jobs, "cgroup.controllers")))
	var missing, fixes []string
	for _, c := range shareControllers {
		if slices.Contains(available, c.name) {
			e.Resources = append(e.Resources, c.name)
		} else {
			missing, fixes = append(missing, c.name), append(fixes, c.fix)
		}
	}
	if len(missing) > 0 {
		e.Problem = jobsUnit + " has no controller for " + strings.Join(missing, ", ")
		e.Fix = "keep Delegate=yes in the unit, and " + strings.Join(fixes, ", and ")
	}
	return e
}

// leaseTries is how often the cgroup of a lease is created: another job of the lease removes it when it
// ends, unless it contains the cgroup of a job.
const leaseTries = 5

// MakeCgroupIn is like MakeCgroup, but creates the cgroup in that of a lease, and sets the limits of both.
// RemoveCgroup removes the cgroup of the lease with its last job.
func MakeCgroupIn(share Share, job, mark, owner string) (string, error) {
	own, err := ownCgroup()
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrNoCgroup, err)
	}
	jobs := filepath.Join(filepath.Dir(own), jobsUnit)
	e := enforcementIn(jobs)
	if len(e.Resources) == 0 {
		return "", fmt.Errorf("%w: %s", ErrNoCgroup, e.Problem)
	}
	l := lease{path: filepath.Join(jobs, leasesName, share.Lease), share: share}
	path := filepath.Join(l.path, cgroupName(job, mark))
	for range leaseTries {
		if err = l.create(e.Resources); err == nil {
			err = makeJobCgroup(path, owner)
		}
		if !isGone(err) {
			break
		}
	}
	if err != nil {
		_ = unix.Rmdir(l.path)
		return "", fmt.Errorf("%w: %w", ErrNoCgroup, err)
	}
	l.limit(machineCapacity().below(jobs))
	return path, nil
}

// lease is a cgroup with a share.
type lease struct {
	path  string
	share Share
}

// create creates the cgroup of a lease unless it exists, with controllers for the cgroups of its jobs.
func (l lease) create(controllers []string) error {
	leases := filepath.Dir(l.path)
	for _, dir := range []string{filepath.Dir(leases), leases, l.path} {
		if err := unix.Mkdir(dir, 0o755); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("make %s: %w", dir, err)
		}
		enabled := strings.Fields(textIn(filepath.Join(dir, "cgroup.subtree_control")))
		if slices.ContainsFunc(controllers, func(name string) bool { return !slices.Contains(enabled, name) }) {
			if err := writeTo(dir, "cgroup.subtree_control", "+"+strings.Join(controllers, " +")); err != nil {
				return err
			}
		}
	}
	return l.mark()
}

func (l lease) mark() error {
	s := l.share
	devices, of := uint64(s.Devices), uint64(s.HostDevices)
	if s.InSlot {
		devices, of = s.fraction()
	}
	var err error
	if s.Slots > 0 {
		err = unix.Setxattr(l.path, slotsAttr, fmt.Appendf(nil, slotsFormat, s.Devices, s.HostDevices, s.Slots, s.InSlot), 0)
	}
	if err == nil && s.Parts > 0 {
		err = unix.Setxattr(l.path, partsAttr, []byte(strconv.Itoa(s.Parts)), 0)
	}
	if err == nil {
		err = unix.Setxattr(l.path, shareAttr, fmt.Appendf(nil, "%d/%d", devices, of), 0)
	}
	if err != nil {
		return fmt.Errorf("mark %s: %w", l.path, err)
	}
	return nil
}

// jobs returns the cgroups of the jobs of a lease.
func (l lease) jobs() []string {
	if isJobCgroup(filepath.Base(l.path)) { // see AssignShare
		return []string{l.path}
	}
	all, _ := subCgroups(l.path)
	return all
}

// limit sets the limits of a lease and of its jobs, as far as their controllers exist.
func (l lease) limit(host Capacity) {
	amount := l.share.Of(host)
	setNumber(l.path, "cpu.weight", l.share.weight())
	// When all jobs reach memory.high, leases above their share lose their page cache first.
	setNumber(l.path, "memory.low", amount.Memory)
	setNumber(l.path, "pids.max", amount.Tasks)
	for _, job := range l.jobs() {
		if job != l.path { // the rest lets the owner inspect a job that is at its limit
			setNumber(job, "pids.max", amount.Tasks-amount.Tasks/8)
		}
	}
}

// AssignShare gives a share to a running job whose cgroup is directly in jobsUnit, because it was started
// without one. The job then counts as a lease. It does nothing for any other cgroup.
func AssignShare(cgroup string, share Share) error {
	jobs := filepath.Dir(cgroup)
	if filepath.Base(jobs) != jobsUnit {
		return nil
	}
	l := lease{path: cgroup, share: share}
	l.limit(machineCapacity().below(jobs))
	return l.mark()
}

// leaseOf returns the lease that contains the cgroup of a job. ok is false if there is none.
func leaseOf(cgroup string) (l lease, ok bool) {
	if dir := filepath.Dir(cgroup); isLeaseCgroup(dir) {
		return readLease(dir)
	}
	return lease{}, false
}

func isLeaseCgroup(path string) bool {
	return strings.HasSuffix(filepath.Dir(path), "/"+jobsUnit+"/"+leasesName)
}

// unit returns the cgroup of jobsUnit, for a lease from leaseOf.
func (l lease) unit() string { return filepath.Dir(filepath.Dir(l.path)) }

func readLease(path string) (l lease, ok bool) {
	raw := make([]byte, 64)
	n, err := unix.Getxattr(path, shareAttr, raw)
	if err != nil {
		return lease{}, false
	}
	l.path = path
	l.share.Devices, l.share.HostDevices, ok = numberPair(string(raw[:n]), "/")
	if n, err = unix.Getxattr(path, slotsAttr, raw); err == nil {
		_, err = fmt.Sscanf(string(raw[:n]), slotsFormat, &l.share.Devices, &l.share.HostDevices, &l.share.Slots, &l.share.InSlot)
		ok = err == nil
	}
	if n, err = unix.Getxattr(path, partsAttr, raw); err == nil {
		l.share.Parts, _ = strconv.Atoi(string(raw[:n])) // 0 after an error
	}
	return l, ok
}

// leasesIn returns the leases in the cgroup of jobsUnit.
func leasesIn(jobs string) (all []lease) {
	direct, _ := subCgroups(jobs)
	nested, _ := subCgroups(filepath.Join(jobs, leasesName))
	for _, path := range slices.Concat(direct, nested) {
		if l, ok := readLease(path); ok {
			all = append(all, l)
		}
	}
	return all
}

// RemoveEmptyLeases removes the cgroups of leases without jobs, which a shim leaves if it dies while it
// starts or ends a job.
func RemoveEmptyLeases() {
	own, err := ownCgroup()
	if err != nil {
		return
	}
	all, _ := subCgroups(filepath.Join(jobsCgroup(own), leasesName))
	for _, path := range all {
		_ = unix.Rmdir(path) // fails if it has a job
	}
}

// TaskLimitReached returns the limit of processes and threads of a job's cgroup if it has refused one,
// otherwise 0.
func TaskLimitReached(cgroup string) uint64 {
	if _, ok := leaseOf(cgroup); !ok || numbersIn(filepath.Join(cgroup, "pids.events"))["max"] == 0 {
		return 0
	}
	return bytesIn(filepath.Join(cgroup, "pids.max"))
}

// LeaseIsFull reports whether the lease of a job's cgroup has no room for another process.
func LeaseIsFull(cgroup string) bool {
	l, ok := leaseOf(cgroup)
	return ok && bytesIn(filepath.Join(l.path, "pids.current")) >= limitIn(filepath.Join(l.path, "pids.max"))
}

// setNumber writes a number to a file of a cgroup, if the file exists and has another value.
func setNumber(dir, file string, n uint64) {
	text := strconv.FormatUint(n, 10)
	if now := textIn(filepath.Join(dir, file)); now != "" && now != text {
		_ = writeTo(dir, file, text) // the cgroup may have been removed
	}
}

// writeTo writes to a file of a cgroup. Unlike os.WriteFile, it reports a missing file as such.
func writeTo(dir, file, text string) error {
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
