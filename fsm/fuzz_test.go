package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"rcd/fsm/command"
	"rcd/internal/codec"
	"rcd/model"
)

// forged returns the records in data as a snapshot with correct counts and a correct digest, so
// that fuzzing reaches the code behind those checks. It omits incomplete records.
func forged(data []byte) []byte {
	in := bytes.NewReader(data)
	var out bytes.Buffer
	var sum Digest
	var rows, index uint64
	for in.Len() > 0 {
		record, err := codec.ReadRaw(in, maxRecord)
		if err != nil {
			break
		}
		h, body, err := codec.Open(record)
		if err != nil || (h.Kind == snapshotTrailer && h.Flags == codec.FlagMandatory) {
			continue
		}
		if h.Kind == snapshotHeader {
			var header headerRecord
			if codec.Unmarshal(body, &header) == nil {
				index = header.Index
			}
		}
		if h.Kind >= rowKind {
			rows++
			sum.add(sumOfRecord(h.Kind, body))
		}
		_ = codec.WriteRaw(&out, record, maxRecord)
	}
	digest := sum.Bytes()
	trailer := codec.MustMarshal(&trailerRecord{Rows: rows, Digest: digest[:], Index: index})
	_ = codec.WriteRaw(&out, codec.Seal(codec.Header{Version: 1, Kind: snapshotTrailer, Flags: codec.FlagMandatory}, trailer), maxRecord)
	return out.Bytes()
}

// sumOfRecord returns the share of a row in the digest.
func sumOfRecord(kind uint16, body []byte) Digest {
	v := emptyView()
	switch tableID(kind - rowKind) {
	case tableMeta:
		return rowSum(tableMeta, nil, body)
	case tableSettings:
		return rowSum(tableSettings, nil, body)
	}
	if v.loadRow(kind, body) != nil {
		return Digest{}
	}
	return v.tables()[kind-rowKind-uint16(tableJobs)].share()
}

// FuzzRestore: no input makes Restore panic. A rejected snapshot returns ErrSnapshot and changes
// nothing, and an accepted one can be written again.
func FuzzRestore(f *testing.F) {
	for _, m := range []*Machine{New(Options{}), busyBox(f).m, withStops(busyBox(f)).m} {
		whole := contents(f, m)
		f.Add(whole, false)
		f.Add(whole, true)
		f.Add(whole[:len(whole)/2], true)
	}
	f.Fuzz(func(t *testing.T, data []byte, forge bool) {
		if forge {
			data = forged(data)
		}
		m := New(Options{})
		before := m.View()
		if err := m.Restore(bytes.NewReader(data)); err != nil {
			if !errors.Is(err, ErrSnapshot) {
				t.Fatalf("%v is not an ErrSnapshot", err)
			}
			if m.View() != before {
				t.Fatal("a refused snapshot changed the state")
			}
			return
		}
		first := contents(t, m)
		again := New(Options{})
		if err := again.Restore(bytes.NewReader(first)); err != nil {
			if m.Check() != nil {
				return // the rows are not from this package
			}
			t.Fatal(err)
		}
	})
}

// FuzzApply: no command makes a handler panic or breaks a law, starting from a state with a row in
// every table. The next leader can continue afterwards.
func FuzzApply(f *testing.F) {
	fuzzApply(f, busyBox(f))
}

// FuzzApplyAtTheFirstLevel is FuzzApply with the oldest rules, and with raises of the level.
func FuzzApplyAtTheFirstLevel(f *testing.F) {
	fuzzApply(f, busyBoxAt(f, firstLevel))
}

// FuzzApplyWithStops is FuzzApply with claims and kept devices.
func FuzzApplyWithStops(f *testing.F) {
	fuzzApply(f, withStops(busyBox(f)))
}

func fuzzApply(f *testing.F, l *log) {
	l.advanceMS(hourMS)
	l.ok(&command.Sweep{})
	base, index, term, stamp := contents(f, l.m), l.index, l.term, l.stamp
	add := func(bodies ...any) {
		var raw []byte
		for _, body := range bodies {
			data := encode(f, command.Request{Scope: "ann", ID: "k2"}, body)
			raw = append(binary.BigEndian.AppendUint16(raw, uint16(len(data))), data...)
		}
		f.Add(raw, int64(5000))
	}
	active := l.m.View().Active()
	for _, j := range active {
		add(started(j, "i1"), exited(j, "i1", 3))
		add(&command.JobRequeue{Job: j.Number, By: "ann"}, exited(j, "i1", 0), &command.JobChange{Job: j.Number, By: "ann", MaxRuntimeS: new(int64(9))})
		add(&command.JobEnqueue{Jobs: []model.JobSpec{pinned(j.Devices[0])}, Repeats: j.HeldAfter}, exited(j, "i1", 0))
		add(&command.LeaseRelease{Job: j.Number, By: "ann", Admin: true, Force: true, Detached: true}, extend(j, 9))
		add(&command.JobKill{Job: j.Number, By: "ann"}, &command.JobPrune{Limit: 5})
		add(&command.Sweep{
			EpochMS: hourMS, Silent: []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: hourMS, DetachedMS: hourMS}},
			Missing: []command.MissingLease{{Lease: j.Lease, MissingMS: hourMS}}, Unordered: []uint64{j.Number},
			Contacts: []command.AgentContact{{Host: "free", Instance: "f1"}},
		})
	}
	add(submit(pinned("free:g"), ranked(selecting("rack in (r3),vram>=1G"), 10)), submit(pinned("free:g")))
	add(again("i2", 99, ref(active[0])), &command.Recover{Host: "box", Instance: "i2", Proof: clean}, &command.DeviceClear{Device: "box:gpu1"})
	add(&command.LabelsReplace{Host: "box", Instance: "i1", Source: 1, Sets: []model.DeviceLabels{{Name: "gpu0", Labels: []model.KV{{Key: "vram", Value: "1G"}}}}})
	add(&command.SheetPut{Host: "box", Instance: "i1", Sheets: []model.SheetText{{Name: "gpu0", Body: "text"}, {Body: "host"}}})
	add(&command.DeviceFault{Device: "free:g", Instance: "f1", Detail: "smoke"}, &command.DeviceRetire{Device: "free:g"}, &command.DeviceRetire{Host: "box"})
	add(&command.HostDrain{Host: "box", Reason: "new fans", DeadlineMS: new(int64)}, &command.HostDrain{Host: "box", Off: true})
	add(member("c1", featureLevel), raise(featureLevel, "c1"), &command.MemberRemove{ID: "c1"}, &command.Sweep{})
	add(&command.Checkpoint{Index: 2, Voters: 1, Reports: reports("c1=a")}, aging(7))
	add(&command.EpochBegin{Node: "c1", MedianMS: 1 << 40, WallMS: 1 << 41, Webhooks: true})
	f.Fuzz(func(t *testing.T, data []byte, later int64) {
		m := New(Options{PanicOnInvariant: true})
		if err := m.Restore(bytes.NewReader(base)); err != nil {
			t.Fatal(err)
		}
		var commands [][]byte
		for len(data) >= 2 && len(commands) < 8 {
			n := min(int(binary.BigEndian.Uint16(data)), len(data)-2)
			commands = append(commands, data[2:2+n])
			data = data[2+n:]
		}
		apply := func(index, term uint64, stamp int64, commands ...[]byte) (applied bool) {
			entry, err := command.EncodeEntry(term, stamp, commands)
			if err != nil {
				t.Fatal(err)
			}
			if _, _, err := m.Apply(index, term, entry); err != nil {
				if errors.Is(err, command.ErrUndecodable) || errors.Is(err, command.ErrUnknownKind) || errors.Is(err, ErrFeatureLevel) {
					return false // refused without a panic
				}
				t.Fatal(err)
			}
			if err := m.Check(); err != nil {
				t.Fatal(err)
			}
			return true
		}
		if !apply(index+1, term, stamp+later, commands...) {
			return
		}
		begin := encode(t, command.Request{}, &command.EpochBegin{Node: "c2", WallMS: startOfTime})
		if !apply(index+2, term+1, stamp, begin) {
			return
		}
		apply(index+3, term+1, stamp+hourMS*nsPerMS, append([][]byte{encode(t, command.Request{}, &command.Sweep{})}, commands...)...)
	})
}
