package session

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"rcd/wire"
)

func (n *node) Drain(_ context.Context, _ string, d wire.HostDrain) ([]uint64, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.table.drains = append(n.table.drains, d)
	switch {
	case n.table.failing:
		return nil, errors.New("no quorum")
	case n.table.refuse != nil:
		return nil, n.table.refuse
	}
	return []uint64{7}, nil
}

func TestADrainRequestIsRepeatedUntilALeaderResponds(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1, c2 := w.node("c1"), w.node("c2")
		l, _ := w.link("i1", newHost(), "c1", "c2")
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := l.Drain(short, wire.HostDrain{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without a leader: %v", err)
		}
		c1.change(func() { c1.table.failing = true })
		w.lead(c1, 5)
		var ack wire.HostDrainAck
		var err error
		done := make(chan struct{})
		go func() {
			defer close(done)
			ack, err = l.Drain(t.Context(), wire.HostDrain{Kill: true, Reason: "fans"})
		}()
		time.Sleep(20 * time.Second)
		w.lead(c2, 6)
		<-done
		if err != nil || !slices.Equal(ack.Jobs, []uint64{7}) {
			t.Errorf("%+v, %v", ack, err)
		}
		var first, next int
		c1.change(func() { first = len(c1.table.drains) })
		c2.change(func() { next, c2.table.refuse = len(c2.table.drains), &Refusal{"not_found", "no such host"} })
		if first < 3 || first > 6 || next != 1 {
			t.Errorf("%d requests, then %d requests", first, next)
		}
		if ack, err := l.Drain(t.Context(), wire.HostDrain{Off: true}); err != nil || ack.Code != "not_found" {
			t.Errorf("%+v, %v", ack, err)
		}
	})
}
