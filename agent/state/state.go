package state

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"rcd/agent/record"
	"rcd/internal/disk/durable"
	"rcd/model"
	"rcd/wire"
)

// Names in the data directory.
const (
	FenceFile   = "fence.cbor"
	clusterFile = "cluster.cbor"
	faultsFile  = "faults.cbor"
	// HostFile has the host name under which the agent last served.
	HostFile = "host"
)

// OutcomeFile, in the directory of a job, has an outcome that no shim has written.
const OutcomeFile = "outcome.cbor"

// Kinds of records, on disk: append only.
const (
	kindFence   = 1
	kindCluster = 2
	kindOutcome = 3
	kindFaults  = 4
)

// Cluster identifies the controllers and the last leader that the agent has accepted.
type Cluster struct {
	ClusterID   string            `cbor:"1,keyasint"`
	Generation  uint64            `cbor:"2,keyasint"` // highest seen, with Term
	Term        uint64            `cbor:"3,keyasint"`
	Index       uint64            `cbor:"4,keyasint"` // as of the last write
	Controllers []wire.Controller `cbor:"5,keyasint"`
}

// Store is the durable state of an agent. All methods may be called concurrently; those that
// change something return once it is on disk, except where documented.
type Store struct {
	dir  string
	boot string // boot ID of the host

	// writing has an element while the fence is checked, changed and written. It is acquired before mu.
	// Only marks change without it.
	writing chan struct{}

	mu      sync.Mutex // guards what follows, and the other files
	fence   Fence
	waiting []*beginning // for the next write of the fence
	cluster Cluster
	faults  faults
	found   map[string]foundFault // by device
}

// Open reads the state in a data directory. A file that cannot be read is renamed and listed in
// problems: the host must still get its jobs. With fenceLost the caller must raise the fence for
// the jobs that have a record. boot is the boot ID of the host.
func Open(dir, boot string) (s *Store, fenceLost bool, problems []error, err error) {
	s = &Store{dir: dir, boot: boot, writing: make(chan struct{}, 1), found: map[string]foundFault{}}
	for _, file := range []struct {
		name string
		kind uint16
		into any
	}{{FenceFile, kindFence, &s.fence}, {clusterFile, kindCluster, &s.cluster}, {faultsFile, kindFaults, &s.faults}} {
		err := record.Read(filepath.Join(dir, file.name), file.kind, file.into)
		switch {
		case err == nil, errors.Is(err, os.ErrNotExist):
		case errors.Is(err, record.ErrCorrupt):
			problems = append(problems, err)
			path := filepath.Join(dir, file.name)
			if err := os.Rename(path, path+".corrupt"); err != nil {
				return nil, false, nil, fmt.Errorf("set a corrupt file aside: %w", err)
			}
			switch file.kind {
			case kindFence:
				s.fence, fenceLost = Fence{}, true
			case kindCluster:
				s.cluster = Cluster{}
			case kindFaults:
				s.faults = faults{}
			}
		default:
			return nil, false, nil, err
		}
	}
	if s.fence.Begun == nil {
		s.fence.Begun = map[string]uint64{}
	}
	return s, fenceLost, problems, nil
}

// Cluster returns what is known of the controllers.
func (s *Store) Cluster() Cluster {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cluster
}

// UpdateCluster changes what is known of the controllers. Unless durable, the change is kept in
// memory until the next durable one.
func (s *Store) UpdateCluster(durable bool, change func(*Cluster)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.cluster
	change(&next)
	if durable {
		// Without the term on disk, the agent accepts no order of a new leader, not even the kill that frees the disk.
		if err := record.WriteDespiteFullDisk(filepath.Join(s.dir, clusterFile), kindCluster, next); err != nil {
			return fmt.Errorf("write cluster facts: %w", err)
		}
	}
	s.cluster = next
	return nil
}

// ReadOutcome reads the outcome in the directory of a job. The error wraps os.ErrNotExist or
// record.ErrCorrupt.
func ReadOutcome(dir string) (o model.Outcome, err error) {
	err = record.Read(filepath.Join(dir, OutcomeFile), kindOutcome, &o)
	return o, err
}

// WriteOutcome writes the outcome of a job to its directory.
func WriteOutcome(dir string, o model.Outcome) error {
	if err := record.Write(filepath.Join(dir, OutcomeFile), kindOutcome, o); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(dir)) // the directory of the job may be new
}

// HostName returns the host name under which an agent last served a data directory, or "".
func HostName(dir string) string {
	data, err := os.ReadFile(filepath.Join(dir, HostFile))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(data))
}

// WriteHostName writes the host name for HostName.
func WriteHostName(dir, host string) error {
	return durable.WriteFile(filepath.Join(dir, HostFile), []byte(host+"\n"), 0o600)
}
