package shim

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"rcd/agent/proc"
	"rcd/agent/record"
	"rcd/internal/codec"
	"rcd/internal/disk/durable"
)

// ErrCorrupt matches each CorruptError.
var ErrCorrupt = errors.New("corrupt record")

// CorruptError is the error of an unreadable record. The state of the job is unknown; an operator
// must check File.
type CorruptError struct {
	File string
	Err  error
}

func (e *CorruptError) Error() string {
	if errors.Is(e.Err, errVersion) {
		return fmt.Sprintf("%s: %v", e.File, e.Err)
	}
	return fmt.Sprintf("%s: %v: %v; check the file, then remove its directory", e.File, ErrCorrupt, e.Err)
}

// Is makes errors.Is(err, ErrCorrupt) true.
func (e *CorruptError) Is(target error) bool { return target == ErrCorrupt }

func (e *CorruptError) Unwrap() error { return e.Err }

// Names in a job's directory.
const (
	specName    = "spec.cbor"
	processName = "process.cbor"
	resultName  = "result.cbor"
	killName    = "kill.cbor"   // only if the job was killed before it ran
	victimName  = "victim.cbor" // only if the job was killed for lack of memory
	lockName    = "lock"
	socketName  = "sock"
	logName     = "shim.log"
	outputName  = "out"
)

// recordVersion is the format of the records. Readers reject other versions.
const recordVersion = 1

// Kinds of records. Numbers are on disk.
const (
	kindSpec    = 1
	kindProcess = 2
	kindResult  = 3
	kindKill    = 4
	kindVictim  = 5
)

// recordLimit is the maximum size of a record in bytes: an environment has at most 64 KiB, and a
// command line at most what the kernel accepts.
const recordLimit = 8 << 20

// order is the spec as stored on disk.
type order struct {
	Spec Spec   `cbor:"1,keyasint"`
	Mark string `cbor:"2,keyasint"` // value of RC_JOB_MARK
	Boot string `cbor:"3,keyasint"` // boot id of the host at Start
}

// processRecord means that the job has started, and has its processes.
type processRecord struct {
	Boot      string  `cbor:"1,keyasint"`
	Shim      proc.ID `cbor:"2,keyasint"`
	Job       proc.ID `cbor:"3,keyasint"` // zero before the fork, and for a hold
	StartedAt int64   `cbor:"4,keyasint"` // Unix time in ns, 0 before the fork
	Cgroup    string  `cbor:"5,keyasint"` // path of the job's cgroup; empty if it has none
}

func encodeRecord(kind uint16, v any) ([]byte, error) { return record.Encode(recordVersion, kind, v) }

func decodeRecord(kind uint16, data []byte, v any) error {
	body, err := openRecord(kind, data)
	if err != nil {
		return err
	}
	return codec.UnmarshalKnown(body, v)
}

// openRecord returns the CBOR of a record.
func openRecord(kind uint16, data []byte) ([]byte, error) {
	header, body, err := record.Open(data)
	if err != nil {
		return nil, err
	}
	if header.Version != recordVersion {
		return nil, unknownVersion("record", header.Version, recordVersion)
	}
	if header.Kind != kind {
		return nil, fmt.Errorf("kind %d instead of %d", header.Kind, kind)
	}
	return body, nil
}

// errNewerAgent means that the shim cannot run a job because its own program is older than the agent.
var errNewerAgent = errors.New("the job has an option that the installed rcd does not support, because it is older than the running agent; restart the agent")

// readStrictOrder reads the spec in a job's directory. It returns errNewerAgent if that has a field that
// this build does not have. Without this check, the job would run without the option.
func readStrictOrder(dir string) (order, error) {
	var body codec.RawMessage
	var o order
	if err := readRecord(dir, specName, kindSpec, &body); err != nil {
		return order{}, err
	}
	if codec.Unmarshal(body, &o) == nil {
		return o, nil
	}
	if err := codec.UnmarshalKnown(body, new(order)); err != nil {
		return order{}, &CorruptError{File: filepath.Join(dir, specName), Err: err}
	}
	return order{}, errNewerAgent
}

// readRecord reads a record of a job's directory into v. os.ErrNotExist if there is none, a
// *CorruptError if it is unreadable.
func readRecord(dir, name string, kind uint16, v any) error {
	path := filepath.Join(dir, name)
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("read record: %w", err)
	}
	if info.Size() > recordLimit {
		return &CorruptError{File: path, Err: fmt.Errorf("%d bytes", info.Size())}
	}
	data, err := os.ReadFile(path)
	if record.Damaged(err) {
		return &CorruptError{File: path, Err: err}
	}
	if err != nil {
		return fmt.Errorf("read record: %w", err)
	}
	if err := decodeRecord(kind, data, v); err != nil {
		return &CorruptError{File: path, Err: err}
	}
	return nil
}

// writeMode is how a record is written.
type writeMode int

const (
	replace writeMode = iota // atomically replaces an earlier record; not synced
	synced                   // like replace, but durable
	once                     // like replace, but fails with os.ErrExist if there is a record
)

// writeRecord writes a record to a temporary file first, so that readers never see a partial one.
func writeRecord(dir, name string, kind uint16, v any, mode writeMode) error {
	data, err := encodeRecord(kind, v)
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	temp, err := os.CreateTemp(dir, name+".*.tmp")
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	_, err = temp.Write(data)
	if err == nil && mode == synced {
		err = temp.Sync()
	}
	if closeErr := temp.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		// Unlike a rename, a link does not replace an existing file.
		if path := filepath.Join(dir, name); mode == once {
			err = os.Link(temp.Name(), path)
		} else {
			err = os.Rename(temp.Name(), path)
		}
	}
	if err != nil || mode == once {
		_ = os.Remove(temp.Name())
	}
	if err == nil && mode == synced {
		err = syncRecord(dir)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// syncRecord syncs the names of a record and of the directory of its job, which is not synced when
// the job starts.
func syncRecord(dir string) error {
	return errors.Join(durable.SyncDir(dir), durable.SyncDir(filepath.Dir(dir)))
}

func wallTime(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns)
}

func wallNS(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}
