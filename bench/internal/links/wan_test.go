package links

import (
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// numbered is both the source and the destination of test packets. It sends count numbered packets,
// one per interval, and records their order of arrival and their delays.
type numbered struct {
	count    int
	interval time.Duration
	sent     int
	begun    time.Time
	arrived  []int
	delays   []time.Duration
}

func (n *numbered) Read(p []byte) (int, error) {
	if n.sent == n.count {
		return 0, io.EOF
	}
	time.Sleep(n.interval)
	n.sent++
	return binary.PutUvarint(p, uint64(n.sent)), nil
}

func (n *numbered) Write(p []byte) (int, error) {
	number, _ := binary.Uvarint(p)
	n.arrived = append(n.arrived, int(number))
	n.delays = append(n.delays, time.Since(n.begun)-time.Duration(number)*n.interval)
	return len(p), nil
}

// send passes 10,000 packets through a lane, in virtual time.
func send(t *testing.T, l *lane, c conditions) *numbered {
	n := &numbered{count: 10_000, interval: 10 * time.Microsecond}
	synctest.Test(t, func(*testing.T) {
		n.begun = time.Now()
		l.set(c)
		l.carry(n, n)
	})
	return n
}

func TestALaneDelaysEachPacketByHalfARoundTrip(t *testing.T) {
	n := send(t, &lane{}, conditions{roundTrip: 60 * time.Millisecond})
	if len(n.arrived) != n.count {
		t.Fatalf("%d packets arrived, want %d", len(n.arrived), n.count)
	}
	for i, number := range n.arrived {
		if number != i+1 || n.delays[i] != 30*time.Millisecond {
			t.Fatalf("packet %d arrived after %v, want packet %d after 30ms", number, n.delays[i], i+1)
		}
	}
}

func TestALaneDropsTheSamePacketsInEachRun(t *testing.T) {
	l, lossy := &lane{seed: 1}, conditions{roundTrip: 60 * time.Millisecond, loss: 0.01}
	first, second := send(t, l, lossy), send(t, l, lossy)
	if lost := first.count - len(first.arrived); lost < 70 || lost > 130 {
		t.Errorf("%d of %d packets were lost, want about 1%%", lost, first.count)
	}
	if !slices.Equal(first.arrived, second.arrived) {
		t.Error("the second run lost other packets, want the same")
	}
}
