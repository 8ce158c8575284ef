package fileserver

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/mounttable"
)

const (
	// maxLinks is the kernel's limit for the symbolic links in a path.
	maxLinks = 40
	// automountMemory is how long a path is still treated as a mount point after its automount has
	// timed out. After a timeout, the automounter reports the directory as missing for a minute
	// before it tries again, which would otherwise hide the dead server.
	automountMemory = 5 * time.Minute
)

// serverErrors are what soft mounts and FUSE return instead of hanging.
var serverErrors = []error{unix.EIO, unix.ESTALE, unix.ETIMEDOUT, unix.EHOSTDOWN, unix.EHOSTUNREACH, unix.ENOTCONN, unix.ECONNABORTED}

var errUnresponsive = errors.New("the file system does not respond")

// access is a system call in progress.
type access struct {
	deadline time.Time
	done     chan struct{}
}

// probe follows a path one element at a time, so that it knows which share each system call uses.
type probe struct {
	*Monitor
	Request
	ctx    context.Context
	result chan Finding // only the first result is delivered; see finish
	table  mounttable.Table
	fstab  map[string]bool
	mount  mounttable.Mount // of the element that is being examined
	// unmounted is the last mount point on the path that lacks its file system.
	unmounted string
	// disk, if set, receives the disk of the path; see Monitor.Measure.
	disk *atomic.Pointer[Disk]
}

func (m *Monitor) probe(ctx context.Context, r Request) (Finding, error) {
	return m.run(ctx, &probe{Request: r})
}

func (m *Monitor) run(ctx context.Context, p *probe) (Finding, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p.Monitor, p.ctx, p.result = m, ctx, make(chan Finding, 1)
	go func() {
		p.table, _ = m.readTable() // on failure, each path is treated as a separate share
		p.fstab = m.readFstab()
		found := Finding{State: Unusable}
		_ = p.User.Do(func() error { // an unusable account is reported when the job starts
			found = p.examine()
			return nil
		})
		p.finish(found)
	}()
	select {
	case found := <-p.result:
		if ctx.Err() == nil {
			return found, nil
		}
	case <-ctx.Done():
	}
	return Finding{}, ctx.Err()
}

func (p *probe) finish(found Finding) {
	select {
	case p.result <- found:
	default:
	}
}

func (p *probe) examine() Finding {
	path, err := p.resolve()
	if errors.Is(err, errLeftAlone) {
		return Finding{State: LeftAlone}
	}
	found := Finding{Exists: err == nil}
	if err == nil && p.Access != 0 {
		found.Automounts = p.table.AutomountsIn(path)
		err = p.call(path, func() error { return unix.Faccessat(unix.AT_FDCWD, path+"/", p.Access, unix.AT_EACCESS) })
	}
	if found.Exists && p.Shared && p.mount.IsLocal() && p.mount.Point != path {
		found.Bare = isEmpty(path)
	}
	if p.disk != nil && (found.Exists || errors.Is(err, fs.ErrNotExist)) {
		err = cmp.Or(p.measure(), err)
	}
	switch {
	case errors.Is(err, errUnresponsive):
		return p.unresponsive()
	case p.unmounted != "":
		found.State, found.Point = Unmounted, p.unmounted
	case err != nil:
		found.State = Unusable
	}
	return found
}

func (p *probe) unresponsive() Finding {
	if p.mount.Personal {
		return Finding{State: Unresponsive}
	}
	return Finding{State: Unresponsive, Point: filepath.Join("/", p.mount.Point)}
}

// resolve returns the path without symbolic links.
func (p *probe) resolve() (string, error) {
	dir, names, links := "/", strings.Split(p.Path, "/"), 0
	for len(names) > 0 {
		if p.Background && p.disturbsAutomounter(filepath.Join(dir, filepath.Join(names...))) {
			return "", errLeftAlone
		}
		entry := filepath.Join(dir, names[0])
		names = names[1:]
		if entry == dir {
			continue
		}
		target, err := p.enter(entry)
		switch {
		case err != nil:
			return "", err
		case target == "":
			dir = entry
			continue
		case links == maxLinks:
			return "", unix.ELOOP
		case filepath.IsAbs(target):
			dir = "/"
		}
		links++
		names = append(strings.Split(target, "/"), names...)
	}
	p.mount = p.table.Containing(dir)
	return dir, nil
}

// enter examines one element of the path, and returns its target if it is a symbolic link.
func (p *probe) enter(entry string) (target string, err error) {
	if p.mount = p.table.Containing(entry); p.mount.IsAutomounter() {
		if err := p.automount(entry); err != nil {
			return "", err
		}
	}
	isMountPoint := p.mount.Point == entry
	err = p.call(entry, func() error {
		if isMountPoint && !p.mount.IsLocal() {
			// statfs always reaches the server, whereas lstat can be answered from a cache.
			if err := p.statfs(entry); isServerError(err) {
				return err
			}
		}
		info, err := os.Lstat(entry)
		if err == nil && info.Mode()&fs.ModeSymlink != 0 {
			target, err = os.Readlink(entry)
		}
		return err
	})
	switch {
	case isMountPoint:
		p.unmounted = ""
		if !p.mount.Personal {
			p.expect(entry, forgetAfter)
		}
	case target != "":
	case p.mount.IsLocal() && p.lacksMount(entry):
		p.unmounted = entry
	}
	return target, err
}

// automount triggers the automounter, which can report a dead server as a missing directory.
func (p *probe) automount(entry string) error {
	began, isListed := time.Now(), false
	err := p.call(entry, func() error {
		err := p.statfs(entry)
		if err != nil {
			_, errListed := os.Lstat(entry) // does not mount an entry that the automounter lists
			isListed = errListed == nil
		}
		// Record this before call releases the share, so that the next probe already sees it.
		if time.Since(began) >= Timeout {
			p.expect(entry, automountMemory)
		}
		return err
	})
	switch {
	case err == nil:
		p.table, _ = p.readTable() // see Monitor.run for the effect of a failure
		p.mount = p.table.Containing(entry)
	case errors.Is(err, fs.ErrPermission):
	case isListed, p.isExpected(entry):
		return errUnresponsive
	}
	return err
}

// lacksMount reports whether a file system should be mounted at entry, a directory on a local disk.
// That is always true for a mount that /etc/fstab makes automatically. For a manual or previously
// seen mount, the directory must also be empty: files in it suggest that it is deliberately used
// without the mount.
func (p *probe) lacksMount(entry string) bool {
	automatic, isListed := p.fstab[entry]
	if automatic {
		return true
	}
	return (isListed || p.isExpected(entry)) && isEmpty(entry)
}

func (m *Monitor) expect(point string, duration time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if until := time.Now().Add(duration); until.After(m.expected[point]) {
		m.expected[point] = until
	}
}

func (m *Monitor) isExpected(point string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.expected[point])
}

// call runs f, which accesses a path in p.mount, while no other access to that share is in
// progress. If f hangs, the probe reports the share as unresponsive after Timeout, and later calls
// for the share fail until f returns.
func (p *probe) call(path string, f func() error) error {
	share := p.mount.Device
	if share == "" || p.mount.IsLocal() || p.mount.IsAutomounter() {
		share = path // one path that hangs must not block the others
	}
	release, err := p.acquire(share)
	if err != nil {
		return err
	}
	defer release()
	hung := p.unresponsive()
	defer time.AfterFunc(Timeout, func() { p.finish(hung) }).Stop()
	if err = f(); isServerError(err) && !p.mount.IsLocal() {
		return errUnresponsive
	}
	return err
}

// acquire waits until no other access to a share is in progress.
func (p *probe) acquire(share string) (release func(), err error) {
	for p.ctx.Err() == nil {
		p.mu.Lock()
		other := p.accesses[share]
		if other == nil {
			own := &access{deadline: time.Now().Add(Timeout), done: make(chan struct{})}
			p.accesses[share] = own
			p.mu.Unlock()
			return func() {
				p.mu.Lock()
				defer p.mu.Unlock()
				delete(p.accesses, share)
				close(own.done)
			}, nil
		}
		p.mu.Unlock()
		select {
		case <-other.done:
		case <-p.ctx.Done():
		case <-time.After(time.Until(other.deadline)):
			return nil, errUnresponsive
		}
	}
	return nil, p.ctx.Err()
}

func isServerError(err error) bool {
	return slices.ContainsFunc(serverErrors, func(known error) bool { return errors.Is(err, known) })
}

// isEmpty reports whether a path on a local disk is an empty directory.
func isEmpty(path string) bool {
	dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return false
	}
	defer func() { _ = dir.Close() }()
	_, err = dir.Readdirnames(1)
	return errors.Is(err, io.EOF)
}
