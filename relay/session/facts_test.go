package session

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

// factTable contains the facts of the host in the table of a node. Guarded by node.mu.
type factTable struct {
	held     wire.Facts
	received []wire.Facts
	refuse   *Refusal
	failing  bool
	unsure   bool // stores facts but returns an error
	faults   []model.Fault
	drains   []wire.HostDrain
}

func (n *node) Facts(_ context.Context, _, _ string, f wire.Facts) (uint64, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.table.received = append(n.table.received, f)
	switch {
	case n.table.failing:
		return 0, errors.New("no quorum")
	case n.table.refuse != nil:
		return 0, n.table.refuse
	}
	for _, d := range f.Labels {
		n.table.held.Labels = append(slices.DeleteFunc(n.table.held.Labels, func(x model.DeviceLabels) bool { return x.Name == d.Name }), d)
	}
	for _, s := range f.Sheets {
		n.table.held.Sheets = append(slices.DeleteFunc(n.table.held.Sheets, func(x model.SheetText) bool { return x.Name == s.Name }), s)
	}
	if n.table.unsure {
		return 0, errors.New("outcome unknown")
	}
	return n.index, nil
}

// received returns the names in the messages that the node received.
func (n *node) received() (out []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range n.table.received {
		var names []string
		for _, d := range f.Labels {
			names = append(names, d.Name)
		}
		for _, s := range f.Sheets {
			names = append(names, "sheet "+s.Name)
		}
		out = append(out, strings.Join(names, ","))
	}
	return out
}

func (n *node) holds(f wire.Facts) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return bytes.Equal(n.table.held.Digest(), f.Digest())
}

func (h *host) Facts() wire.Facts { h.mu.Lock(); defer h.mu.Unlock(); return h.facts }

func (h *host) setFacts(f wire.Facts) {
	h.mu.Lock()
	h.facts = f
	h.mu.Unlock()
	h.change()
}

func facts(cpus, sheet string) wire.Facts {
	label := []model.KV{{Key: "cpus", Value: cpus}}
	return wire.Facts{
		Labels: []model.DeviceLabels{{Name: "gpu0", Labels: label}, {Name: "gpu1", Labels: []model.KV{{Key: "cpus", Value: "8"}}}},
		Sheets: []model.SheetText{{Body: sheet}, {Name: "gpu0"}},
	}
}

func TestFactsAreStoredOnceAndAfterEachChange(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.lead(c1, 5)
		h := newHost()
		w.agent("i1", h, "c1")
		within(t, time.Second, "attached", func() bool { return c1.contact().Attached })
		h.setFacts(facts("8", "read me"))
		within(t, time.Second, "facts stored", func() bool { return c1.holds(facts("8", "read me")) })
		time.Sleep(time.Minute)
		h.setFacts(facts("16", "read me"))
		within(t, time.Second, "change stored", func() bool { return c1.holds(facts("16", "read me")) })
		h.setFacts(facts("16", ""))
		within(t, time.Second, "sheet gone", func() bool { return c1.holds(facts("16", "")) })
		h.change()
		time.Sleep(time.Minute)
		if got := c1.received(); !slices.Equal(got, []string{"gpu0,gpu1,sheet ,sheet gpu0", "gpu0", "sheet "}) {
			t.Errorf("got %q", got)
		}
	})
}

// The log may contain facts that were not acknowledged.
func TestAFactThatChangedBackBeforeAnAckIsSentAgain(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.lead(c1, 5)
		h := newHost()
		h.facts = facts("8", "read me")
		w.agent("i1", h, "c1")
		within(t, time.Second, "facts stored", func() bool { return c1.holds(facts("8", "read me")) })
		time.Sleep(time.Second)
		unsure := func(is bool) { c1.change(func() { c1.table.unsure = is }) }
		unsure(true)
		h.setFacts(facts("16", "read me"))
		within(t, time.Second, "taken", func() bool { return c1.holds(facts("16", "read me")) })
		h.setFacts(facts("8", "read me"))
		unsure(false)
		within(t, 30*time.Second, "facts sent again", func() bool { return c1.holds(facts("8", "read me")) })
	})
}

func TestTheNextLeaderReceivesOnlyDifferingFacts(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1, c2 := w.node("c1"), w.node("c2")
		w.lead(c1, 5)
		h := newHost()
		h.facts = facts("8", "read me")
		w.agent("i1", h, "c1", "c2")
		within(t, time.Second, "facts stored", func() bool { return c1.holds(h.Facts()) })
		c2.change(func() { c2.table.held = facts("8", "read me") }) // by replication
		w.lead(c2, 6)
		within(t, 5*time.Second, "attached", func() bool { return c2.contact().Attached })
		time.Sleep(30 * time.Second)
		if got := c2.received(); len(got) != 0 {
			t.Errorf("got %q although the table is up to date", got)
		}
		// After a reset of the table, all facts are sent again.
		c1.change(func() { c1.table.held = facts("4", "an old one") })
		w.lead(c1, 7)
		within(t, 5*time.Second, "facts sent again", func() bool { return c1.holds(h.Facts()) })
		// Changes without a leader are sent with their latest value.
		c1.roles.Set(Role{Term: 8})
		c1.stopped()
		h.setFacts(facts("9", "x"))
		h.setFacts(facts("10", "y"))
		w.lead(c2, 9)
		within(t, 5*time.Second, "sent to the next leader", func() bool { return c2.holds(facts("10", "y")) })
		if got := c2.received(); len(got) != 1 {
			t.Errorf("got %q", got)
		}
	})
}

func TestFactsAreRepeatedUntilTheyAreAcked(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.lead(c1, 5)
		c1.change(func() { c1.table.failing = true })
		h := newHost()
		h.facts = facts("8", "")
		w.agent("i1", h, "c1")
		time.Sleep(20 * time.Second)
		if n := len(c1.received()); n < 2 || n > 5 {
			t.Errorf("sent %d times in 20 s", n)
		}
		c1.mu.Lock()
		c1.table.failing = false
		c1.mu.Unlock()
		within(t, 11*time.Second, "taken", func() bool { return c1.holds(h.Facts()) })
		if c1.hellos() != 1 {
			t.Errorf("%d sessions", c1.hellos())
		}
	})
}

func TestAnOutcomeWaitsUntilTheLeaderKnowsOfAFullGPU(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.lead(c1, 5)
		c1.want(want(1, 10, model.JobAssigned))
		c1.want(want(2, 11, model.JobAssigned))
		h := newHost()
		w.agent("i1", h, "c1")
		within(t, time.Second, "started", func() bool { return h.orderCount() == 2 })
		full := func(cpus string) wire.Facts {
			f := facts(cpus, "")
			f.Labels[0].Labels = append(f.Labels[0].Labels, model.KV{Key: model.FullLabel, Value: "python"})
			return f
		}
		c1.change(func() { c1.table.failing = true })
		h.setFacts(full("8"))
		h.end(model.Outcome{JobRef: model.JobRef{Job: 1, Lease: 10}})
		time.Sleep(time.Minute)
		if h.pending() != 1 {
			t.Fatal("the job has ended before the label was stored")
		}
		c1.change(func() { c1.table.failing = false })
		within(t, 11*time.Second, "label stored", func() bool { return c1.holds(full("8")) })
		within(t, 100*time.Millisecond, "acked", func() bool { return h.pending() == 0 })

		c1.change(func() { c1.table.failing = true })
		h.setFacts(full("16"))
		h.end(model.Outcome{JobRef: model.JobRef{Job: 2, Lease: 11}})
		within(t, time.Second, "acked before another label", func() bool { return h.pending() == 0 })
	})
}

func TestRejectedFactsAreNotRepeatedBeforeTheyChange(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.lead(c1, 5)
		c1.change(func() { c1.table.refuse = &Refusal{"sheet_too_large", "shorten it"} })
		h := newHost()
		h.facts = facts("8", "long")
		w.agent("i1", h, "c1")
		time.Sleep(time.Minute)
		if got := c1.received(); len(got) != 1 {
			t.Fatalf("got %q", got)
		}
		c1.mu.Lock()
		c1.table.refuse = nil
		c1.mu.Unlock()
		h.setFacts(facts("8", "short"))
		time.Sleep(time.Minute)
		if got := c1.received(); !slices.Equal(got[1:], []string{"sheet "}) {
			t.Errorf("got %q", got)
		}
	})
}

func TestManyFactsAreSentInSeveralMessages(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.lead(c1, 5)
		h := newHost()
		for i := range 10 {
			h.facts.Sheets = append(h.facts.Sheets, model.SheetText{Name: fmt.Sprint("gpu", i), Body: strings.Repeat("x", 60_000)})
		}
		w.agent("i1", h, "c1")
		within(t, time.Second, "five messages", func() bool { return len(c1.received()) == 5 })
		time.Sleep(time.Minute)
		if n := len(c1.received()); n != 5 || !c1.holds(h.Facts()) {
			t.Errorf("%d messages, or facts are missing", n)
		}
	})
}

// TestSheetsAreSentTogether: the table limits the total size of all sheets, so one that grows must
// not arrive before another one that shrinks.
func TestSheetsAreSentTogether(t *testing.T) {
	var held wire.Facts
	for n := range 4 {
		held.Labels = append(held.Labels, model.DeviceLabels{Name: fmt.Sprint("gpu", n), Labels: []model.KV{{Key: "k", Value: strings.Repeat("x", 25<<10)}}})
		held.Sheets = append(held.Sheets, model.SheetText{Name: fmt.Sprint("gpu", n), Body: strings.Repeat("y", 16<<10)})
	}
	b := &FactBook{confirmed: map[factKey]string{}}
	first := b.Next(held, time.Now())
	if len(first.Labels) != 4 || len(first.Sheets) != 0 {
		t.Errorf("first %d sets and %d sheets", len(first.Labels), len(first.Sheets))
	}
	b.Acked(first.Seq)
	if second := b.Next(held, time.Now()); len(second.Labels) != 0 || len(second.Sheets) != 4 {
		t.Errorf("then %d sets and %d sheets", len(second.Labels), len(second.Sheets))
	}
}

func TestTheDigestOfFactsDoesNotDependOnTheirOrder(t *testing.T) {
	a := facts("8", "s")
	b := wire.Facts{Labels: slices.Clone(a.Labels), Sheets: slices.Clone(a.Sheets), Seq: 9}
	slices.Reverse(b.Labels)
	slices.Reverse(b.Sheets)
	b.Labels = append(b.Labels, model.DeviceLabels{Name: "none"})
	if !bytes.Equal(a.Digest(), b.Digest()) {
		t.Error("the digest depends on the order, the sequence number or empty sets")
	}
	for _, c := range []wire.Facts{facts("9", "s"), facts("8", ""), {}} {
		if bytes.Equal(a.Digest(), c.Digest()) {
			t.Errorf("%+v has the same digest", c)
		}
	}
}

func TestPendingUpdates(t *testing.T) {
	var d PendingUpdates
	want := func(what string, doubt bool) {
		t.Helper()
		if d.Has("box") != doubt || d.Has("other") {
			t.Errorf("%s: %v", what, d.Has("box"))
		}
	}
	want("no proposal", false)
	lost := d.Begin("box") // its outcome stays unknown
	want("proposed", true)
	second := d.Begin("box")
	third := d.Begin("box")
	second()
	want("one behind it is on its way", true)
	third()
	want("all before the last are settled by it", false)
	lost()
	want("a late outcome", false)
}

func (n *node) Fault(_ context.Context, _, _ string, f model.Fault) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.table.faults = append(n.table.faults, f)
	switch {
	case n.table.failing:
		return errors.New("no quorum")
	case n.table.refuse != nil:
		return n.table.refuse
	}
	return nil
}

func (n *node) faults() []model.Fault {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.table.faults)
}

func (h *host) Faults() []model.Fault {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.faults)
}

func (h *host) FaultAcked(a wire.FaultAck) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.Code == "" {
		h.faults = slices.DeleteFunc(h.faults, func(f model.Fault) bool { return f == a.Fault })
	}
}

func TestAFaultIsRepeatedUntilItIsAcked(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1, c2 := w.node("c1"), w.node("c2")
		w.lead(c1, 5)
		c1.change(func() { c1.table.failing = true })
		h := newHost()
		h.faults = []model.Fault{{Device: "gpu0", Detail: "x"}, {Device: "gpu1", Detail: "y"}}
		w.agent("i1", h, "c1", "c2")
		time.Sleep(20 * time.Second)
		if n := len(c1.faults()); n < 4 || n > 10 || len(h.Faults()) != 2 {
			t.Errorf("sent %d times, %v left", n, h.Faults())
		}
		w.lead(c2, 6)
		within(t, 5*time.Second, "acked by the next leader", func() bool { return len(h.Faults()) == 0 })
		h.mu.Lock()
		h.faults = []model.Fault{{Device: "gpu0", Detail: "another"}}
		h.mu.Unlock()
		h.change()
		within(t, time.Second, "acked at once", func() bool { return len(h.Faults()) == 0 })
		time.Sleep(time.Minute)
		if got := c2.faults(); len(got) != 3 {
			t.Errorf("sent %v", got)
		}
	})
}

func TestARejectedFaultIsKeptForTheNextSession(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1, c2 := w.node("c1"), w.node("c2")
		w.lead(c1, 5)
		c1.change(func() { c1.table.refuse = &Refusal{"device_not_found", "register it"} })
		h := newHost()
		h.faults = []model.Fault{{Device: "gpu0", Detail: "x"}}
		w.agent("i1", h, "c1", "c2")
		time.Sleep(time.Minute)
		if n := len(c1.faults()); n != 1 || len(h.Faults()) != 1 {
			t.Errorf("sent %d times, %v left", n, h.Faults())
		}
		w.lead(c2, 6)
		within(t, 5*time.Second, "taken by the next", func() bool { return len(h.Faults()) == 0 })
	})
}

func TestARepeatedFaultIsReportedAgain(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.lead(c1, 5)
		h := newHost()
		w.agent("i1", h, "c1")
		for n := 1; n <= 3; n++ { // without other reports in between
			h.mu.Lock()
			h.faults = []model.Fault{{Device: "gpu0", Detail: "x"}}
			h.mu.Unlock()
			h.change()
			within(t, time.Second, "acked", func() bool { return len(h.Faults()) == 0 && len(c1.faults()) == n })
		}
	})
}

func TestEachAckedHeartbeatCountsAsAMessageOfTheLeader(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.lead(c1, 5)
		h := newHost()
		w.agent("i1", h, "c1")
		time.Sleep(10 * HeartbeatEvery)
		h.mu.Lock()
		seenCalls := h.seenCalls
		h.mu.Unlock()
		if seenCalls < 9 { // on an idle log
			t.Errorf("%d calls of Seen in ten heartbeats", seenCalls)
		}
	})
}

func TestEachChangeAfterAQuietTimeIsSent(t *testing.T) {
	held := wire.Facts{
		Labels: []model.DeviceLabels{{Name: "gpu0", Labels: []model.KV{{Key: "vram", Value: "80G"}}}},
		Sheets: []model.SheetText{{Body: "old"}},
	}
	var b FactBook
	b.Start(held, held.Digest())
	for name, change := range map[string]func(){
		"a value":       func() { held.Labels[0].Labels[0].Value = "40G" },
		"a device":      func() { held.Labels[0].Name = "gpu1" },
		"a sheet":       func() { held.Sheets[0].Body = "new" },
		"a new session": func() { b.Start(held, nil) },
	} {
		for range 2 {
			if msg := b.Next(held, time.Time{}); msg != nil {
				t.Fatalf("sent %+v without a change", msg)
			}
		}
		change()
		if msg := b.Next(held, time.Time{}); msg == nil || !b.Acked(msg.Seq) {
			t.Fatalf("%s is not sent", name)
		}
	}
}
