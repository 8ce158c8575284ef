package raftnode

import (
	"testing"
	"time"
)

func TestADiskIsSlowOnlyWhileEachWriteIs(t *testing.T) {
	var s slowSeries
	now := time.Now()
	for i, write := range []struct{ tookMS, wantMS int64 }{{2500, 0}, {5, 0}, {1400, 0}, {700, 0}, {1400, 700}, {900, 700}, {20, 0}} {
		now = now.Add(idleTouch)
		s.add(now, now.Add(time.Duration(write.tookMS)*time.Millisecond))
		if got := s.delay().Milliseconds(); got != write.wantMS {
			t.Errorf("after write %d: %d ms, want %d", i, got, write.wantMS)
		}
	}
}
