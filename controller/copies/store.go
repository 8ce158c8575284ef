package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"rcd/agent/spool"
	"rcd/model"
)

var (
	// ErrNone: there is no copy of this job and lease.
	ErrNone = errors.New("no copy of this output")
	// ErrBusy: another Writing exists for the copy.
	ErrBusy = errors.New("the copy is being written")
	// ErrNoSpace: the limit or the watermark is reached; Usage has the details.
	ErrNoSpace = errors.New("no space for output copies")
	// ErrDamaged: the content of the copy does not match its header or digest.
	ErrDamaged = errors.New("output copy damaged")
	// ErrNotNext: the data does not start at the end of the copy.
	ErrNotNext = errors.New("data does not start at the end of the copy")
)

// statEvery is how long a measurement of the free space is used.
const statEvery = time.Second

// Key identifies an output by its job and lease.
type Key struct {
	Job, Lease uint64
	// Attempt is that of the job. If it is not 0, the copy continues that of an earlier lease.
	Attempt uint32
}

// continues reports whether a copy with the key old belongs to the output of k, too.
func (k Key) continues(old Key) bool { return k.Attempt > 0 && old.Lease < k.Lease }

// Options configure a Store.
type Options struct {
	Dir     string // contains only copies
	Cluster string
	// Generation is only stored. No job ID is issued in two generations, so copies of earlier ones
	// remain valid.
	Generation uint64
	Limit      Limit
	// PerJob limits the size of one copy on disk, in bytes; 0 means 1 GiB, as for a spool. It is at
	// most a quarter of the limit.
	PerJob int64
	// Disk returns the size and the free space of the disk; nil uses the real values.
	Disk   func(dir string) (size, free int64, err error)
	Logger *slog.Logger
	// User returns the submitter of a job, and must not block. nil: all jobs have the same.
	User func(job uint64) string
}

// Store contains all copies of one controller. Its methods may be called concurrently. They write
// at most a few small files.
type Store struct {
	options Options
	log     *slog.Logger

	copied atomic.Int64 // see Copied

	mu     sync.Mutex       // guards the fields below and all copies; not held during writes of output
	copies map[uint64]*held // by job
	bytes  int64            // total size
	limit  int64
	// evictedMS is when the last job ended whose copy was deleted for space.
	evictedMS int64
	stat      time.Time // time of the last measurement of free space
	low       string    // why nothing is written; "" if there is space
	failed    string    // error of the last write, or ""

	claims map[uint64]*held // copies with a Writing, even if the copy was deleted meanwhile
}

// held is one copy.
type held struct {
	key     Key
	length  int64 // including gaps
	bytes   int64 // size on disk
	endedMS int64 // when the job ended; 0: not ended or unknown
	// complete: there is nothing more to fetch. gaps: some output is missing.
	complete, gaps bool
	damaged        bool // detected while reading
	gone           bool
	writer         *spool.Writer // nil once complete; owned by the Writing
	changed        chan struct{} // for waiting readers; closed when there is more data or the Writing is closed
}

// Open loads the copies in a directory, and creates the directory if necessary. It takes about 0.1
// ms per copy. It deletes copies that belong to another cluster, and damaged ones. If
// ctx ends first, it returns the cause.
func Open(ctx context.Context, o Options) (*Store, error) {
	if o.Disk == nil {
		o.Disk = statDisk
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("open output copies: %w", err)
	}
	s := &Store{options: o, log: o.Logger, copies: map[uint64]*held{}, claims: map[uint64]*held{}}
	size, _, err := o.Disk(o.Dir)
	if err != nil {
		return nil, err
	}
	s.limit = o.Limit.of(size)
	entries, err := os.ReadDir(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("open output copies: %w", err)
	}
	for _, e := range entries {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		dir := filepath.Join(o.Dir, e.Name())
		h, err := s.load(dir, e.Name())
		if err == nil {
			s.copies[h.key.Job] = h
			s.bytes += h.bytes
			continue
		}
		if !errors.Is(err, errOthers) {
			s.log.Info("output copy is damaged; fetching it again", "dir", dir, "err", err)
		}
		if err := os.RemoveAll(dir); err != nil {
			return nil, fmt.Errorf("open output copies: %w", err)
		}
	}
	s.mu.Lock()
	s.evict(nil)
	s.mu.Unlock()
	return s, nil
}

// errOthers means that a directory contains no copy of this cluster and can be deleted.
var errOthers = errors.New("copy of another cluster")

func (s *Store) load(dir, name string) (*held, error) {
	job, err := strconv.ParseUint(name, 10, 64)
	if err != nil {
		return nil, errOthers
	}
	head, err := readHeader(dir)
	if err != nil {
		return nil, err
	}
	if head.Cluster != s.options.Cluster || head.Job != job {
		return nil, errOthers
	}
	bytes, err := segmentBytes(dir)
	if err != nil {
		return nil, err
	}
	h := &held{
		key: Key{Job: job, Lease: head.Lease}, length: head.Length, bytes: bytes + overhead, endedMS: head.EndedMS,
		complete: head.Complete, gaps: head.Gaps,
	}
	if head.Complete && bytes != head.DiskBytes {
		return nil, fmt.Errorf("%w: the segments have %d bytes instead of %d", ErrDamaged, bytes, head.DiskBytes)
	}
	if !head.Complete {
		// Keep the incomplete copy, because it may be the only one.
		if h.writer, err = spool.Resume(dir, s.perJob()); err != nil {
			return nil, err
		}
		h.length, h.bytes = h.writer.Length(), h.writer.Size()+overhead
	}
	return h, nil
}

// jobShare is the fraction (1/4) of all copies that one job may use.
const jobShare = 4

// perJob returns the maximum size of one copy in bytes. The caller holds mu.
func (s *Store) perJob() int64 {
	return max(min(cmp.Or(s.options.PerJob, spool.DefaultBound), s.limit/jobShare), spool.MinBound)
}

func (s *Store) dirOf(job uint64) string {
	return filepath.Join(s.options.Dir, strconv.FormatUint(job, 10))
}

// State is the state of a copy.
type State struct {
	Lease    uint64
	Length   int64 // including gaps
	Complete bool
	Gaps     bool // some output is missing
	Damaged  bool // to be fetched again; the undamaged part can still be read
}

// State returns the state of the copy of a job. It returns false without a copy.
func (s *Store) State(job uint64) (State, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.copies[job]
	if h == nil {
		return State{}, false
	}
	return State{Lease: h.key.Lease, Length: h.length, Complete: h.complete && !h.damaged, Gaps: h.gaps, Damaged: h.damaged}, true
}

// Copied returns the number of bytes of output that were written since the store was opened.
func (s *Store) Copied() int64 { return s.copied.Load() }

// Jobs lists the jobs with a copy, in no particular order. The caller owns the slice.
func (s *Store) Jobs() []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	jobs := make([]uint64, 0, len(s.copies))
	for job := range s.copies {
		jobs = append(jobs, job)
	}
	return jobs
}

// Drop deletes the copy of a job. Its readers fail with ErrNone.
func (s *Store) Drop(job uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.copies[job]; h != nil {
		s.remove(h)
	}
}

// remove deletes a copy; mu is held. It deletes the header first, so that the next start does not
// load a copy that was only partly deleted.
func (s *Store) remove(h *held) {
	delete(s.copies, h.key.Job)
	s.bytes -= h.bytes
	h.gone = true
	h.wake()
	dir := s.dirOf(h.key.Job)
	_ = os.Remove(filepath.Join(dir, headerName))
	if err := os.RemoveAll(dir); err != nil {
		s.log.Warn("cannot delete output copy", "job", model.JobID(h.key.Job), "err", err)
	}
}

func (h *held) wake() {
	if h.changed != nil {
		close(h.changed)
		h.changed = nil
	}
}
