package fsm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
)

// CheckpointEvery is the number of log indexes between two checkpoints.
const CheckpointEvery = 1000

// keptMarks is how many of its own digests a machine keeps, for a leader that requests them late.
const keptMarks = 8

// mark is the digest of this machine at the index of a checkpoint.
type mark struct {
	index  uint64
	digest Digest
}

// marksBefore returns the marks after the entry at index, which is not applied yet. It adds the digest
// at the checkpoint between the last applied entry and this one. There is none if a snapshot skipped
// that index.
func (v *View) marksBefore(index uint64) []mark {
	at := (index - 1) / CheckpointEvery * CheckpointEvery
	if at == 0 || v.index == 0 || v.index > at {
		return v.marks
	}
	marks := append(slices.Clone(v.marks), mark{at, v.digest})
	return marks[max(0, len(marks)-keptMarks):]
}

// LastMark returns the index and the digest of the newest checkpoint for which this machine has a
// digest, or 0.
func (m *Machine) LastMark() (uint64, Digest) {
	marks := m.View().marks
	if len(marks) == 0 {
		return 0, Digest{}
	}
	last := marks[len(marks)-1]
	return last.index, last.digest
}

// DigestAt returns the digest of this machine at the index of a checkpoint, or false if it does not
// have it.
func (m *Machine) DigestAt(index uint64) (Digest, bool) {
	for _, k := range m.View().marks {
		if k.index == index {
			return k.digest, true
		}
	}
	return Digest{}, false
}

// Diverged reports whether this machine had a different digest than the majority of voters at their
// last agreement, and the index. It returns false if the machine has no digest for that index.
// Unlike the event, which a replay of the log repeats on a node with a new data directory, the
// result is about the current state of this machine.
func (m *Machine) Diverged() (uint64, bool) {
	index, agreed := m.View().Checkpoint()
	own, known := m.DigestAt(index)
	return index, known && own != agreed
}

// checkpoint compares the digests of the voters at one index. An event names each voter that
// differs from the majority; the controllers act on it.
func (t *txn) checkpoint(b *command.Checkpoint) outcome {
	if b.Index != 0 && b.Index <= t.meta.CheckIndex {
		return reject(command.StaleCheckpoint, "the voters already agreed at index %d; use a later index", t.meta.CheckIndex)
	}
	if a := t.checkReports(b); a.Code != command.OK {
		return a
	}
	most, count := b.Majority()
	if count*2 <= int(b.Voters) {
		if b.Differ() {
			t.emit(command.Event{Kind: command.EventNoMajority, Reason: listDigests(b)})
		}
		return outcome{}
	}
	d, err := digestFrom(most)
	assert(err == nil, "a checked digest is well formed")
	t.meta.CheckIndex, t.meta.CheckHigh, t.meta.CheckLow = b.Index, d.high, d.low
	t.emit(command.Event{Kind: command.EventCheckpoint})
	for _, r := range b.Reports {
		if string(r.Digest) != string(most) {
			t.emit(command.Event{Kind: command.EventDiverged, Reason: r.Node})
		}
	}
	return outcome{}
}

func (t *txn) checkReports(b *command.Checkpoint) outcome {
	byNode := func(x, y command.DigestReport) int { return strings.Compare(x.Node, y.Node) }
	bad := b.Index == 0 || b.Index >= t.atIndex || len(b.Reports) == 0 || len(b.Reports) > maxMembers || len(b.Reports) > int(b.Voters)
	bad = bad || !slices.IsSortedFunc(b.Reports, byNode)
	for i, r := range b.Reports {
		bad = bad || len(r.Digest) != len(Digest{}.Bytes()) || r.Node == "" || len(r.Node) > maxMemberText || (i > 0 && b.Reports[i-1].Node == r.Node)
	}
	if bad {
		return reject(command.BadRequest, "invalid checkpoint: it needs an earlier index, the number of voters and at most one digest per voter, sorted by node; request the digests again")
	}
	return outcome{}
}

// listDigests lists the digests of the voters for operators.
func listDigests(b *command.Checkpoint) string {
	var s strings.Builder
	fmt.Fprintf(&s, "%d of %d voters at index %d:", len(b.Reports), b.Voters, b.Index)
	for _, r := range b.Reports {
		fmt.Fprintf(&s, " %s=%x", r.Node, r.Digest)
	}
	return s.String()
}

// Checkpoint returns the index and the digest of the last checkpoint at which a majority of voters
// agreed, or 0.
func (v *View) Checkpoint() (uint64, Digest) {
	return v.meta.CheckIndex, Digest{v.meta.CheckHigh, v.meta.CheckLow}
}
