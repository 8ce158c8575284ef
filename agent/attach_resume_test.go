package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// The reader had received the complete window, but its last ack was lost with the connection. It
// has nothing new to ack until the job writes more.
func TestAReaderThatReconnectsWithAFullWindowUnblocksTheJob(t *testing.T) {
	c := newControl(t)
	startAgent(t, testConfig(dataDir(t), c))
	await.True(t, "an agent", func() bool { c.mu.Lock(); defer c.mu.Unlock(); return len(c.hellos) == 1 })
	const lines = 500_000 // 3.4 MB
	for i, open := range []wire.StreamOpen{{}, {TakeOver: true}} {
		n := uint64(i + 1) // in this order: an earlier lease does not begin after a later one
		id := model.JobID(n)
		c.want(n, func(s *wire.StartJob) { s.Stdio = model.StdioPipe }, "seq", fmt.Sprint(lines))
		var held string
		await.True(t, "held back", func() bool {
			if !c.isRunning(n) {
				return false
			}
			before := len(held)
			time.Sleep(100 * time.Millisecond) // the job is paused if the output does not grow
			held, _ = c.output(t, id, 0, false)
			return len(held) >= 1<<20 && len(held) == before
		})
		open.Job = id
		s := c.attachAt(t, int64(len(held)), open, nil)
		if err := <-s.done; err != nil || !strings.HasSuffix(s.text.String(), fmt.Sprintf("\n%d\n", lines)) {
			t.Errorf("%+v: %d bytes behind %d, %v", open, s.text.Len(), len(held), err)
		}
		c.outcome(t, n)
	}
}

// The observers have read all output while their acks did not count, and have nothing new to ack.
func TestObserversUnblockAJobAfterItsWriterHasLeft(t *testing.T) {
	c := newControl(t)
	startAgent(t, testConfig(dataDir(t), c))
	await.True(t, "an agent", func() bool { c.mu.Lock(); defer c.mu.Unlock(); return len(c.hellos) == 1 })
	const lines = 500_000 // 3.4 MB
	c.want(1, func(s *wire.StartJob) { s.Stdio = model.StdioPipe }, "sh", "-c", fmt.Sprintf("read x; exec seq %d", lines))
	writer := c.attach(t, wire.StreamOpen{Job: "j-1", TakeOver: true}, make(chan struct{}))
	watcher := c.attach(t, wire.StreamOpen{Job: "j-1"}, nil)
	await.True(t, "a number", func() bool { _, number, _ := writer.state(); return number > 0 })
	writer.presses("go\n") // its ack can arrive after output, which the writer does not read
	await.True(t, "a window full", func() bool { got, _, _ := watcher.state(); return len(got) >= 1<<20 })
	time.Sleep(3 * time.Second) // for the watcher to have acked it: every 2 s
	writer.stop()
	if err := <-watcher.done; err != nil || !strings.HasSuffix(watcher.text.String(), fmt.Sprintf("\n%d\n", lines)) {
		t.Errorf("%d bytes, %v", watcher.text.Len(), err)
	}
}
