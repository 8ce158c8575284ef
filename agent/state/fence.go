package state

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"rcd/agent/record"
)

// Fence keeps a job from being started twice or after a later lease. It outlives the record of
// every job.
type Fence struct {
	// Begun is the highest lease begun for each device, by name.
	Begun map[string]uint64 `cbor:"1,keyasint"`
	// Inside are the jobs that have begun inside a hold, by device, and under FenceHost the copies.
	Inside map[string]begunInside `cbor:"2,keyasint,omitempty"`
	// Marks are the jobs whose processes may be left on the host, each by
	// proc.MarkID. They are all of them if Boot is set, the boot ID of the host at the
	// last search; else there may be others.
	Marks []string `cbor:"3,keyasint,omitempty"`
	Boot  string   `cbor:"4,keyasint,omitempty"`
	// BeginBoot is the boot ID of the host when a lease or a job began last.
	BeginBoot string `cbor:"5,keyasint,omitempty"`
}

// FenceHost is the name under which the fence has jobs without a device, with lease 0.
const FenceHost = ""

// begunInside are the jobs that have begun under a lease beside its own one.
type begunInside struct {
	// Lease may be above what has begun: a job inside may be killed before its
	// hold comes.
	Lease uint64 `cbor:"1,keyasint"`
	// Floor: this job and all before it count as begun.
	Floor uint64   `cbor:"2,keyasint"`
	Jobs  []uint64 `cbor:"3,keyasint"` // above Floor, sorted
}

// maxInside limits how many jobs of one lease are listed. A job below the floor that
// was not ordered yet would never start. That cannot happen: the lease table has 64
// live jobs inside a hold at most, and numbers rise.
const maxInside = 256

func (b begunInside) has(job uint64) bool {
	_, found := slices.BinarySearch(b.Jobs, job)
	return found || job <= b.Floor
}

// with returns the set with a job added.
func (b begunInside) with(job uint64) begunInside {
	at, found := slices.BinarySearch(b.Jobs, job)
	if found || job <= b.Floor {
		return b
	}
	b.Jobs = slices.Insert(slices.Clone(b.Jobs), at, job)
	if over := len(b.Jobs) - maxInside; over > 0 {
		b.Floor, b.Jobs = b.Jobs[over-1], b.Jobs[over:]
	}
	return b
}

func (b begunInside) equal(c begunInside) bool {
	return b.Lease == c.Lease && b.Floor == c.Floor && slices.Equal(b.Jobs, c.Jobs)
}

// Verdict is whether a claim may still begin.
type Verdict int

const (
	FenceOpen  Verdict = iota // the lease is above everything begun, or the job one that may begin inside it
	FenceBegun                // begun already, on one of the devices at least
	FenceStale                // a later lease has begun
)

// Claim is what is to begin: a lease with its own job, or a job inside it.
type Claim struct {
	Lease  uint64
	Inside uint64 // the number of a job inside; 0: the lease's own
}

// Begun returns the highest lease begun for a device.
func (s *Store) Begun(device string) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fence.Begun[device]
}

// BegunDevices returns the names of all devices on which a lease has begun,
// sorted.
func (s *Store) BegunDevices() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.fence.Begun))
}

// Fence returns the current fence. The caller must not change it.
func (s *Store) Fence() Fence {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fence
}

// Check compares a claim with what has begun on its devices.
func (f Fence) Check(devices []string, c Claim) Verdict {
	verdict := FenceOpen
	for _, d := range devices {
		begun, inside := f.Begun[d], f.Inside[d]
		switch {
		case c.Lease < begun || c.Lease < inside.Lease:
			return FenceStale
		case c.Inside == 0 && c.Lease == begun, c.Inside != 0 && c.Lease == inside.Lease && inside.has(c.Inside):
			verdict = FenceBegun
		}
	}
	return verdict
}

// clone returns a copy to be changed.
func (f Fence) clone() Fence {
	next := Fence{Begun: make(map[string]uint64, len(f.Begun)+1), Inside: maps.Clone(f.Inside), Marks: f.Marks, Boot: f.Boot, BeginBoot: f.BeginBoot}
	maps.Copy(next.Begun, f.Begun)
	return next
}

// Raised returns the fence with a claim begun on devices.
func (f Fence) Raised(devices []string, c Claim) Fence {
	next := f.clone()
	for _, d := range devices {
		inside := next.Inside[d]
		switch {
		case c.Inside != 0:
			if inside.Lease != c.Lease {
				inside = begunInside{Lease: c.Lease}
			}
			if next.Inside == nil {
				next.Inside = map[string]begunInside{}
			}
			next.Inside[d] = inside.with(c.Inside)
		default:
			next.Begun[d] = c.Lease
			if inside.Lease < c.Lease {
				delete(next.Inside, d)
			}
		}
	}
	return next
}

// beginning is a call of Begin.
type beginning struct {
	devices []string
	claim   Claim
	// despiteFullDisk: the claim begins even if the disk has no room for the fence.
	despiteFullDisk bool

	done    chan struct{} // closed when the following fields are set
	verdict Verdict
	err     error
}

// Begin records that a claim begins on devices, if the fence is open. With
// FenceOpen and no error only this caller may start it. Concurrent calls share a write, and other
// methods see a claim only when it is on disk.
func (s *Store) Begin(devices []string, c Claim) (Verdict, error) {
	return s.begin(&beginning{devices: devices, claim: c})
}

// BeginDespiteFullDisk is Begin that also succeeds on a full disk. The claim is then written with the
// next change, and is lost if this process ends first.
func (s *Store) BeginDespiteFullDisk(devices []string, c Claim) (Verdict, error) {
	return s.begin(&beginning{devices: devices, claim: c, despiteFullDisk: true})
}

// IsDiskFull reports whether a write has failed for lack of space, inodes or quota.
func IsDiskFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

func (s *Store) begin(b *beginning) (Verdict, error) {
	b.done = make(chan struct{})
	s.mu.Lock()
	s.waiting = append(s.waiting, b)
	s.mu.Unlock()
	select {
	case <-b.done:
	case s.writing <- struct{}{}:
		s.beginWaiting()
		<-s.writing
	}
	return b.verdict, b.err
}

// beginWaiting executes all waiting calls of Begin in their order, with one write. The caller holds writing.
func (s *Store) beginWaiting() {
	s.mu.Lock()
	calls, before := s.waiting, s.fence
	s.waiting = nil
	s.mu.Unlock()
	next, raised := before, false
	for _, b := range calls {
		if b.verdict = next.Check(b.devices, b.claim); b.verdict == FenceOpen {
			next, raised = next.Raised(b.devices, b.claim), true
		}
	}
	var err error
	if raised {
		next.BeginBoot = s.boot
		if err = s.writeFence(next); err == nil {
			s.mu.Lock()
			next.Marks = s.fence.Marks // they may have changed during the write
			s.fence = next
			s.mu.Unlock()
		}
	}
	for _, b := range calls {
		switch {
		case b.despiteFullDisk && IsDiskFull(err):
			b.verdict = s.beginInMemory(b)
		case err != nil && before.Check(b.devices, b.claim) == FenceOpen:
			// A claim that was not written has not begun, so it is no reason to refuse another one.
			b.verdict, b.err = FenceOpen, err
		}
		close(b.done)
	}
}

// beginInMemory executes a call without a write. The caller holds writing.
func (s *Store) beginInMemory(b *beginning) Verdict {
	s.mu.Lock()
	defer s.mu.Unlock()
	verdict := s.fence.Check(b.devices, b.claim)
	if verdict == FenceOpen {
		s.fence = s.fence.Raised(b.devices, b.claim)
	}
	return verdict
}

// lockFence acquires writing and mu.
func (s *Store) lockFence() (unlock func()) {
	s.writing <- struct{}{}
	s.mu.Lock()
	return func() {
		s.mu.Unlock()
		<-s.writing
	}
}

// BegunBeforeRestart reports whether a job may have begun before the last restart of the host. Its
// record is not synced at its start, so a power cut can have destroyed it. The result is valid until
// Begin is called.
func (s *Store) BegunBeforeRestart(lease, job uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fence.BeginBoot == "" || s.fence.BeginBoot == s.boot {
		return false
	}
	for _, begun := range s.fence.Begun {
		if begun == lease {
			return true
		}
	}
	for d, inside := range s.fence.Inside {
		if inside.Lease == lease && inside.has(job) || d == FenceHost && slices.Contains(inside.Jobs, job) {
			return true
		}
	}
	return false
}

// Raise is Begin for what is known to have begun. After an error the fence is
// that high for as long as this process runs.
func (s *Store) Raise(devices []string, c Claim) error {
	defer s.lockFence()()
	next := s.fence
	for _, d := range devices {
		if next.Begun[d] < c.Lease { // a job inside has begun only after its lease
			next = next.Raised([]string{d}, Claim{Lease: c.Lease})
		}
		if c.Inside != 0 && next.Check([]string{d}, c) == FenceOpen {
			next = next.Raised([]string{d}, c)
		}
	}
	if maps.Equal(next.Begun, s.fence.Begun) && maps.EqualFunc(next.Inside, s.fence.Inside, begunInside.equal) {
		return nil
	}
	s.fence = next
	return s.writeFence(next)
}

// Lower removes a job from the fence that is known not to have begun. If it is not one
// inside a hold, the fence is lowered below its lease. inside: the job is one inside a
// hold, even if the fence does not have it. After an error the fence is that low for as
// long as this process runs, or until something begins.
func (s *Store) Lower(lease, job uint64, inside bool) error {
	defer s.lockFence()()
	next, changed := s.fence.Lowered(lease, job, inside)
	if !changed {
		return nil
	}
	s.fence = next
	return s.writeFence(next)
}

// Lowered returns the fence after Lower, and whether it differs.
func (f Fence) Lowered(lease, job uint64, inside bool) (next Fence, changed bool) {
	next = f.clone()
	for d, in := range f.Inside {
		if at, found := slices.BinarySearch(in.Jobs, job); found && (in.Lease == lease || d == FenceHost) {
			in.Jobs = slices.Delete(slices.Clone(in.Jobs), at, at+1)
			next.Inside[d], changed, inside = in, true, true
		}
	}
	for d, begun := range f.Begun {
		if !inside && begun == lease {
			next.Begun[d], changed = begun-1, true
		}
	}
	return next, changed
}

// writeFence writes a fence to disk. The caller holds writing.
func (s *Store) writeFence(f Fence) error {
	if err := record.Write(filepath.Join(s.dir, FenceFile), kindFence, f); err != nil {
		return fmt.Errorf("write fence: %w", err)
	}
	return nil
}
