package fsm

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// slotStream returns a random stream at a level that has slots. change adjusts each of its commands.
func slotStream(t *testing.T, seed uint64, change func(s *stream, body any)) *stream {
	const steps = 3000
	s := drawStream(t, seeded{rand.New(rand.NewPCG(seed, 5))}, 3, command.LevelSlots, steps)
	s.adjust = func(body any) { change(s, body) }
	return s
}

// declareSlots adds slots to a registration. They have the labels that selectors of the stream use.
func declareSlots(v *View, b *command.AgentRegister, n int) {
	for i := range n {
		slot := spec(model.SlotName(i), 0, "n", "1", "fast", "yes", model.CPUsLabel, "8")
		if row := v.Device(model.DeviceID(b.Host, slot.Name)); row != nil {
			slot.Begun = row.HighestLease
		}
		b.Slots = append(b.Slots, slot)
	}
}

func TestLawsHoldWithJobsInSlots(t *testing.T) {
	t.Parallel()
	slotOf := func(s *stream) string { return model.DeviceID(s.host(), model.SlotName(s.c.upTo(3))) }
	s := slotStream(t, seedOf(t), func(s *stream, body any) {
		switch b := body.(type) {
		case *command.AgentRegister:
			b.Protocol, b.OnlySlots = 5, s.one(10)
			declareSlots(s.l.m.View(), b, s.c.upTo(4))
		case *command.DeviceClear:
			b.Device = pick(s, b.Device, slotOf(s))
		case *command.JobEnqueue:
			for i := range b.Jobs {
				if j := &b.Jobs[i]; j.Pinned != "" && s.one(2) {
					j.Pinned = slotOf(s)
				} else if j.Pinned == "" && s.one(2) {
					j.NoGPU, j.Selector, j.CPUs, j.Retries = true, pick(s, "", "", j.Selector), pick[uint32](s, 0, 0, 8, 9), pick[uint32](s, 0, 1)
				}
			}
		}
	})
	placed, removed := 0, 0
	for i := range 4000 {
		s.l.check = i%500 == 0
		s.step()
		if err := s.l.m.CheckEntry(); err != nil {
			t.Fatalf("index %d: %v", s.l.index, err)
		}
		v := s.l.m.View()
		for _, e := range s.l.events {
			if j := v.Job(e.Job); e.Kind == command.EventJobPlaced && j != nil && j.Hold == 0 && j.Kind != model.KindCopy {
				if model.IsSlot(e.Device) != j.NoGPU {
					t.Fatalf("%+v was placed on %s", j, e.Device)
				}
				if j.NoGPU {
					placed++
				}
			} else if e.Kind == command.EventDeviceRetired && model.IsSlot(e.Device) {
				removed++
			}
		}
		for _, d := range v.Slots() {
			if (d.Absent && d.Lease == 0) || d.Suspect != "" {
				t.Fatalf("index %d: %+v", s.l.index, d)
			}
		}
	}
	if err := s.l.m.Check(); err != nil || restored(t, s.l.m).Digest() != s.l.m.Digest() {
		t.Fatalf("the snapshot differs, or %v", err)
	}
	if placed < 20 || removed < 20 {
		t.Errorf("only %d jobs ran in a slot, and %d slots were removed", placed, removed)
	}
}

func TestSlotsWithoutJobsChangeNothingElse(t *testing.T) {
	t.Parallel()
	seed := seedOf(t)
	streamWith := func(slots int) *stream {
		return slotStream(t, seed, func(s *stream, body any) {
			switch b := body.(type) {
			case *command.AgentRegister:
				if len(b.Devices) == 0 { // a host with only slots is a new kind of host
					b.Devices = []model.DeviceSpec{spec("g0", 0)}
				}
				declareSlots(s.l.m.View(), b, slots*int(s.l.index%4))
			case *command.Checkpoint: // its event would contain digests
				*b = command.Checkpoint{}
			}
		})
	}
	without, with := streamWith(0), streamWith(1)
	visible := func(s *stream) string {
		s.l.check = false
		s.step()
		v := s.l.m.View()
		events := slices.DeleteFunc(slices.Clone(s.l.events), func(e command.Event) bool { return model.IsSlot(e.Device) })
		return fmt.Sprintf("%+v, %d webhooks, capacity %v, reservation %+v", events, v.meta.LastWebhook, v.Capacity(0, v.NowMS()), v.Reservation())
	}
	for range 3000 {
		if a, b := visible(without), visible(with); a != b {
			t.Fatalf("index %d:\n%s\nwithout slots:\n%s", with.l.index, b, a)
		}
		if a, b := without.l.m.View().Devices(), with.l.m.View().Devices(); !reflect.DeepEqual(a, b) {
			t.Fatalf("index %d: the devices differ", with.l.index)
		}
	}
}

func TestRetiringTheLastDeviceOfASilentHostRemovesItsSlots(t *testing.T) {
	l := began(t)
	b := register("box", "i1", spec("gpu0", 0))
	declareSlots(l.m.View(), b, 2)
	l.ok(b)
	l.advanceMS(minuteMS)
	l.ok(&command.Sweep{EpochMS: minuteMS, Silent: []command.AgentSilence{{Host: "box", Instance: "i1", SilenceMS: minuteMS, DetachedMS: minuteMS}}})
	l.refused(command.BadRequest, &command.DeviceRetire{Device: "box:cpu/0"})
	l.ok(&command.DeviceRetire{Device: "box:gpu0"})
	if v := l.m.View(); v.Agent("box") != nil || len(v.Slots()) > 0 {
		t.Errorf("%+v, %d slots", v.Agent("box"), len(v.Slots()))
	}
}
