package workdir

import (
	"os"
	"testing"
	"time"

	"rcd/model"
)

// sweepAfter cleans up as an agent with keep_directories does.
func (h *host) sweepAfter(keep time.Duration) {
	h.Sweep(h.t.Context(), time.Now().Add(-keep))
	h.Purge(h.t.Context(), time.Now().Add(-keep))
}

// A file that is written while the clock is behind has the time that the test gives it.
func TestADirectoryFromAClockThatWasBehindKeepsItsTime(t *testing.T) {
	h := newHost(t, 100)
	h.must(os.MkdirAll(h.DataDir, 0o700))
	h.sweepAfter(model.DefaultKeepResults) // as each agent does at its start
	h.fail(1, 20)
	then := time.Now().AddDate(-5, 0, 0)
	h.must(os.Chtimes(h.dir(1), time.Time{}, then))
	for _, boot := range []string{"boot 2", "boot 3"} {
		h.Reported(1, then)
		h.sweepAfter(model.DefaultKeepResults)
		h.squeeze(0)
		h.wantFiles("j-1/ckpt")
		h.restart(boot)
	}
}

func TestDirectoriesAgeWithTheClusterWhileTheAgentIsStopped(t *testing.T) {
	const day = 24 * time.Hour
	for generation, want := range []string{"", "j-1/model"} { // the uptime of another lease table means nothing
		h := newHost(t, 100)
		h.train(1, 10)
		h.ObserveUptime(1000)
		h.sweepAfter(30 * day)
		h.restart("boot 2")
		h.ObserveUptime((29 * day).Milliseconds())
		h.sweepAfter(30 * day)
		h.wantFiles("j-1/model")
		h.generation.Store(uint64(generation))
		h.restart("boot 3")
		h.ObserveUptime((31 * day).Milliseconds())
		h.sweepAfter(30 * day)
		h.wantFiles(want)
	}
}

func TestADirectoryOfAnOlderAgentKeepsItsAge(t *testing.T) {
	h := newHost(t, 100)
	h.train(2, 10)
	h.must(os.Chtimes(h.dir(1), time.Time{}, time.Now().Add(-model.DefaultKeepResults-time.Hour)))
	h.restart("boot 2")
	h.sweepAfter(model.DefaultKeepResults)
	h.wantFiles("j-2/model")
}
