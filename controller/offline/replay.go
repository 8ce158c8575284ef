package offline

import (
	"errors"
	"fmt"
	"math"

	"rcd/controller/api"
	"rcd/controller/api/audit"
	"rcd/controller/api/eventlog"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/raftnode/inspect"
)

// Replica is a lease table that is computed from a log, with the events and decisions of its entries.
type Replica struct {
	Machine   *fsm.Machine
	Events    *eventlog.Log
	Decisions *audit.Decisions
}

// ErrGap means that entries of a log are missing.
var ErrGap = errors.New("entries are missing")

// batch is the number of entries that are read at once. Each has up to 1 MiB.
const batch = 64

// NewReplica returns the lease table before the first entry of the log: that of the oldest snapshot
// that the log continues, or that of a new cluster. The error wraps ErrGap if there is no such snapshot.
func NewReplica(d *inspect.Directory) (*Replica, error) {
	r := &Replica{Machine: fsm.New(fsm.Options{}), Events: api.NewEventLog(), Decisions: new(audit.Decisions)}
	first, err := d.FirstIndex()
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", d.LogFile, err)
	}
	if first == 1 {
		return r, nil
	}
	var failed error
	for _, s := range d.Snapshots {
		if first > s.Index+1 {
			continue // too old
		}
		if err := restore(r.Machine, s); err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		r.Events.Restored(r.Machine.View())
		r.Decisions.Restored(r.Machine.Index())
		return r, nil
	}
	return nil, errors.Join(fmt.Errorf("%w: %s begins at index %d, and no readable snapshot reaches that far", ErrGap, d.LogFile, first), failed)
}

func restore(m *fsm.Machine, s inspect.Snapshot) error {
	state, err := s.Open()
	if err != nil {
		return err
	}
	defer state.Close()
	if err := m.Restore(state); err != nil {
		return fmt.Errorf("restore %s: %w", s.Path, err)
	}
	return nil
}

// Play applies the entries after the state of the replica. It calls visit for each entry of the log,
// also for those before that state. The last entries may not be committed: a stopped controller does not
// know that.
func (r *Replica) Play(d *inspect.Directory, visit func(entry inspect.Entry, events []command.Event) error) error {
	from := r.Machine.Index()
	return Entries(d, func(entry inspect.Entry) error {
		var events []command.Event
		if entry.Kind == inspect.Command && entry.Index > from {
			var results []command.Result
			var err error
			results, events, err = r.Machine.Apply(entry.Index, entry.Term, entry.Data)
			if err != nil {
				return fmt.Errorf("%s: %w", d.LogFile, err)
			}
			r.Events.Applied(r.Machine.View(), events)
			r.Decisions.Applied(entry.Index, results)
		}
		return visit(entry, events)
	})
}

// Entries calls visit for each entry of the log after its last gap, oldest first.
func Entries(d *inspect.Directory, visit func(inspect.Entry) error) error {
	first, err := d.FirstIndex()
	if err != nil {
		return fmt.Errorf("read %s: %w", d.LogFile, err)
	}
	last, err := d.LastIndex()
	if err != nil {
		return fmt.Errorf("read %s: %w", d.LogFile, err)
	}
	for next := first; next != 0 && next <= last; {
		entries, err := inspect.Entries(d, next, batch, math.MaxUint64)
		if err != nil {
			return fmt.Errorf("%s: %w", d.LogFile, err)
		}
		for _, entry := range entries {
			if err := visit(entry); err != nil {
				return err
			}
			next = entry.Index + 1
		}
	}
	return nil
}
