package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/net/mux"
)

// Recovery is the data directory of a stopped controller whose cluster has lost its majority. No
// controller can start with the directory until Close. It is not safe for concurrent use.
//
// Call Query, then Check, then Recover.
type Recovery struct {
	Self    mux.Identity
	Members []Survivor // of the cluster; this controller is the first

	dir      string
	identity *Identity
	store    *logStore
	address  raft.ServerAddress // of this controller
	next     uint64             // generation after the recovery
}

// MemberState is the state of a controller for a recovery.
type MemberState string

// The states.
const (
	StateStopped     MemberState = "stopped"     // this controller
	StateRunning     MemberState = "running"     // it can vote
	StateUnreachable MemberState = "unreachable" // no response, so its last entry is unknown
	StateHalted      MemberState = "halted"      // permanently, so nobody can start it with its data
	StateEmptied     MemberState = "emptied"     // it runs with another data directory
	StateRecovered   MemberState = "recovered"   // it continues the cluster in a later generation
)

// Survivor is a controller of a cluster that has lost its majority.
type Survivor struct {
	ID     string      `json:"id"`
	Addr   string      `json:"address"`
	Voter  bool        `json:"voter"`
	State  MemberState `json:"state"`
	Last   LastEntry   `json:"last_entry,omitzero"` // only of StateStopped and StateRunning
	Detail string      `json:"detail,omitempty"`    // reason of the state

	incarnation string // "" if unknown
}

// LastEntry is the last entry of a log. A log contains every committed entry of another one unless
// its last entry is older.
type LastEntry struct {
	Term  uint64    `json:"term"`
	Index uint64    `json:"index"`
	Time  time.Time `json:"time,omitzero"` // by the clock of its leader; zero if unknown
}

func (e LastEntry) older(than LastEntry) bool {
	return cmp.Or(cmp.Compare(e.Term, than.Term), cmp.Compare(e.Index, than.Index)) < 0
}

// String returns the index and the term.
func (e LastEntry) String() string { return fmt.Sprintf("entry %d of term %d", e.Index, e.Term) }

// Errors of Recovery.Check. They are wrapped with the next step.
var (
	// ErrMajority: enough controllers are available, or one has already been recovered.
	ErrMajority = errors.New("nothing to recover")
	// ErrShorterLog: another available controller has entries that this one does not have.
	ErrShorterLog = errors.New("another controller has a longer log")
)

// OpenRecovery opens the data directory of a stopped controller. The errors are those of Open and
// LoadIdentity, or os.ErrNotExist.
func OpenRecovery(dir string) (*Recovery, error) {
	if _, err := os.Stat(logPath(dir)); err != nil {
		return nil, fmt.Errorf("%s is not the data directory of a controller (%w); use the value of rcd serve --data", dir, err)
	}
	if !HasLog(dir) { // bbolt would turn the empty file into a valid log
		return nil, lostLog(dir)
	}
	store, err := openLogStore(dir)
	if err != nil {
		return nil, err
	}
	r := &Recovery{dir: dir, store: store}
	if err := r.load(); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return r, nil
}

// Close releases the data directory.
func (r *Recovery) Close() error { return r.store.Close() }

func (r *Recovery) load() (err error) {
	defer func() {
		if p := recover(); p != nil { // raft panics if a configuration is damaged
			err = fmt.Errorf("%w: %s is damaged: %v", ErrLogStore, logPath(r.dir), p)
		}
	}()
	node, _ := Stored(r.dir)
	if r.identity, err = loadIdentity(r.dir, node); err != nil {
		return err
	}
	r.Self = r.identity.Self()
	servers, last, err := r.read()
	if err != nil {
		return err
	}
	slices.SortFunc(servers, func(a, b raft.Server) int { return strings.Compare(string(a.ID), string(b.ID)) })
	own := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == node })
	if own < 0 {
		return fmt.Errorf("%s is not a member of the cluster according to its log; recover another controller", node)
	}
	r.address = servers[own].Address
	// If two controllers are recovered by mistake, their generations differ. So they issue different
	// IDs, and agents follow only one of them.
	r.next = r.Self.Generation + uint64(own) + 1
	moved := loadReports(r.dir, report{}, slog.New(slog.DiscardHandler)).byID
	for _, s := range servers {
		incarnation, address := splitAddress(s.Address)
		m := Survivor{ID: string(s.ID), Addr: address, Voter: s.Suffrage == raft.Voter, State: StateUnreachable,
			incarnation: cmp.Or(incarnation, r.identity.rec.Members[string(s.ID)])}
		if now, known := moved[m.ID]; known && now.Incarnation == m.incarnation {
			m.Addr = now.Address
		}
		if m.ID == node {
			m.State, m.Last = StateStopped, last
			r.Members = slices.Insert(r.Members, 0, m)
		} else {
			r.Members = append(r.Members, m)
		}
	}
	if len(servers) > 1 && r.identity.rec.Recovering != 0 {
		// An earlier call was interrupted before it changed the log.
		return r.identity.update(func(rec *record) { rec.Recovering = 0 })
	}
	return nil
}

// read returns the last configuration and the last entry.
func (r *Recovery) read() (servers []raft.Server, last LastEntry, err error) {
	snaps, err := raft.NewFileSnapshotStore(raftDir(r.dir), retainSnapshots, io.Discard)
	if err != nil {
		return nil, last, fmt.Errorf("open snapshots: %w", err)
	}
	list, err := snaps.List()
	if err != nil {
		return nil, last, fmt.Errorf("list snapshots: %w", err)
	}
	if len(list) > 0 {
		servers, last = list[0].Configuration.Servers, LastEntry{Term: list[0].Term, Index: list[0].Index}
	}
	first, err := r.store.FirstIndex()
	if err != nil {
		return nil, last, fmt.Errorf("read %s: %w", logPath(r.dir), err)
	}
	end, err := r.store.LastIndex()
	if err != nil {
		return nil, last, fmt.Errorf("read %s: %w", logPath(r.dir), err)
	}
	for index := max(first, last.Index); index != 0 && index <= end; index++ {
		var entry raft.Log
		if err := r.store.GetLog(index, &entry); missing(err) && index == last.Index {
			continue // the snapshot came from a leader, and the log has a gap before it
		} else if err != nil {
			return nil, last, fmt.Errorf("read entry %d of %s: %w", index, logPath(r.dir), err)
		}
		last = LastEntry{Term: entry.Term, Index: entry.Index, Time: entry.AppendedAt}
		if entry.Type == raft.LogConfiguration {
			servers = raft.DecodeConfiguration(entry.Data).Servers
		}
	}
	return servers, last, nil
}

// Query requests the last entries of the other controllers. It takes up to 3 s. The dialer needs only
// the TLS configuration of a controller.
func (r *Recovery) Query(ctx context.Context, dialer *mux.Dialer) {
	dialer.Self = r.identity.Self
	p := &probes{client: probeClient(dialer)}
	defer p.client.CloseIdleConnections()
	var wait sync.WaitGroup
	for i := range r.Members[1:] {
		m := &r.Members[i+1]
		wait.Go(func() {
			got, err := p.exchange(ctx, m.Addr, probeRequest{Op: opState})
			r.update(m, got, err)
		})
	}
	wait.Wait()
}

// update sets the state of another controller from its response.
func (r *Recovery) update(m *Survivor, got probeResponse, err error) {
	switch {
	case err == nil && got.Refusal != "":
		err = errors.New(got.Refusal)
	case err == nil && got.Node != m.ID:
		err = fmt.Errorf("%s runs at this address", got.Node)
	}
	switch {
	case err != nil:
		m.Detail = err.Error()
	case !got.HasState || got.ClusterID != r.Self.ClusterID:
		m.State = StateEmptied
	case got.Generation > r.Self.Generation:
		m.State = StateRecovered
	case m.incarnation != "" && got.Incarnation != m.incarnation:
		m.State = StateEmptied
	case got.Halted != "":
		m.State, m.Detail = StateHalted, got.Halted
	default:
		m.State, m.Last = StateRunning, LastEntry{Term: got.Term, Index: got.Index}
	}
}

// Check returns why this controller must not be recovered: ErrMajority, ErrShorterLog, or nil. It
// cannot know whether an unreachable controller is lost for good.
func (r *Recovery) Check() error {
	if r.interrupted() {
		return nil
	}
	self, best := r.Members[0], r.Members[0]
	voters, available := 0, 0
	var running []string
	for _, m := range r.Members {
		if m.State == StateRecovered {
			return fmt.Errorf("%w: %s continues the cluster after an earlier rcd recover; to add %s to it, delete the contents of %s, run rcd join with a new code, and start it",
				ErrMajority, m.ID, self.ID, r.dir)
		}
		alive := m.State == StateStopped || m.State == StateRunning
		if m.Voter {
			voters++
		}
		if m.Voter && alive {
			available++
		}
		if m.State == StateRunning {
			running = append(running, m.ID)
		}
		if alive && best.Last.older(m.Last) {
			best = m
		}
	}
	if 2*available > voters {
		return fmt.Errorf("%w: %d of %d voters are available, which is a majority (running: %s); start %s. If the disk of another one is damaged, stop that one first",
			ErrMajority, available, voters, cmp.Or(strings.Join(running, ", "), "none"), self.ID)
	}
	for _, m := range r.Members {
		if m.State == StateRunning && m.Last.Index == 0 {
			return fmt.Errorf("%s runs an older version, which does not report its last entry; install the version of %s there, and try again", m.ID, self.ID)
		}
	}
	if best.ID != self.ID {
		return fmt.Errorf("%w: %s has %s, but %s only %s; run rcd recover on %[2]s", ErrShorterLog, best.ID, best.Last, self.ID, self.Last)
	}
	return nil
}

// interrupted reports whether an earlier call of Recover has changed the log, but not finished.
func (r *Recovery) interrupted() bool { return r.identity.rec.Recovering != 0 }

// Recover makes this controller the only member of its cluster, in a later generation. It keeps the log
// with all entries, also those that were not committed. The others cannot connect to it, and halt when
// they try. If Recover is interrupted, LoadIdentity rejects the directory until another call.
func (r *Recovery) Recover() error {
	if !r.interrupted() {
		if err := r.identity.update(func(rec *record) { rec.Recovering = r.next }); err != nil {
			return err
		}
		if err := r.appendConfiguration(); err != nil {
			return fmt.Errorf("change %s: %w", logPath(r.dir), err)
		}
	}
	// Last, because this controller must not start in the old generation with the new configuration.
	return r.identity.update(func(rec *record) { rec.Generation, rec.Recovering = rec.Recovering, 0 })
}

// appendConfiguration logs a configuration with only this controller. It commits that entry and all
// before it when it starts. The term is a new one, so that no other controller has a different entry
// with the same index and term.
func (r *Recovery) appendConfiguration() error {
	term, err := r.store.GetUint64(keyCurrentTerm)
	if err != nil {
		return err
	}
	term++
	if err := r.store.SetUint64(keyCurrentTerm, term); err != nil {
		return err
	}
	self := raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(r.Self.NodeID), Address: r.address}
	return r.store.StoreLog(&raft.Log{
		Index: r.Members[0].Last.Index + 1, Term: term, Type: raft.LogConfiguration, AppendedAt: time.Now(),
		Data: raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{self}}),
	})
}

// haltRecovered halts the node because the cluster was recovered without it.
func (n *Node) haltRecovered() {
	n.haltRemoved(fmt.Sprintf("the cluster had lost its majority and was recovered without %s; to add it again, delete the contents of %s, run rcd join with a new code, and start it",
		n.config.NodeID, n.config.Dir))
}
