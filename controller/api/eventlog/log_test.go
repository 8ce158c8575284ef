package eventlog

import (
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/wire"
)

// TestEveryEventOfTheStateMachineHasAName checks that the eventKinds table has an entry for every
// command.EventKind, so that a new kind cannot be forgotten.
func TestEveryEventOfTheStateMachineHasAName(t *testing.T) {
	for kind := command.EventEpoch; kind <= command.EventHoldEnding; kind++ {
		if _, known := eventKinds[kind]; !known {
			t.Errorf("kind %d", kind)
		}
	}
	if len(eventKinds) != int(command.EventService) {
		t.Errorf("%d kinds named, the state machine has %d", len(eventKinds), command.EventService)
	}
}

// TestTheEventLogIsBounded checks that the log drops its oldest events when it exceeds MaxEvents or
// MaxBytes, and that Read reports the dropped events as missing.
func TestTheEventLogIsBounded(t *testing.T) {
	fill := func(bytes, n int) *Log {
		log := New(nil)
		for i := range n {
			r := &Record{ID: ID{uint64(i + 1), 0}, bytes: bytes}
			log.mu.Lock()
			log.last = r.ID.Index
			log.records = append(log.records, r)
			log.bytes += r.bytes
			log.shrink()
			log.mu.Unlock()
		}
		return log
	}
	for name, log := range map[string]*Log{
		"by number": fill(recordBytes, 3*MaxEvents),
		"by bytes":  fill(1<<20, 100),
	} {
		if n := len(log.records); n > MaxEvents || log.bytes > MaxBytes || n == 0 {
			t.Errorf("%s: %d events of %d bytes", name, n, log.bytes)
		}
		oldest := log.records[0].ID
		if p := Read(log, After(oldest.Index-1), 1); !p.Complete || p.Records[0].ID != oldest {
			t.Errorf("%s: the oldest event is missing after the entry before it: %+v", name, p)
		}
		if p := Read(log, After(oldest.Index-2), 1); p.Complete || len(p.Records) != 0 {
			t.Errorf("%s: a dropped event is not reported as missing: %+v", name, p)
		}
		if p := Read(log, After(log.last), 1); !p.Complete || len(p.Records) != 0 {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

// TestEveryEventHasASentence checks that Record.Sentence describes every kind of event, apart from
// those that other events already describe. An event without a sentence is left out of the history
// that users see.
func TestEveryEventHasASentence(t *testing.T) {
	explained := []command.EventKind{command.EventLeaseEnded, command.EventCheckpoint} // other events describe these
	for kind := range eventKinds {
		r := Record{Kind: kind, Job: 1, Device: "box:gpu0", Host: "box", Reason: "why", Shown: &wire.DeviceView{Device: wire.Device{State: "unhealthy"}, QuarantineReason: "fault"}}
		if has := r.Sentence() != ""; has == slices.Contains(explained, kind) {
			t.Errorf("event %d: %q", kind, r.Sentence())
		}
	}
}
