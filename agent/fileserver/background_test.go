package fileserver

import (
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/model"
)

func TestBackgroundWorkLetsAutomountsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, "auto/ann/out", "auto/bob/out", "direct/out", "automatic/out")
		h.mount("auto", "autofs")
		h.mount("auto/ann", "nfs")
		h.mount("direct", "autofs")
		h.mount("automatic", "nfs")
		h.must(os.Symlink("auto/ann", h.path("ann")))
		h.must(os.Symlink(h.path("auto/bob"), h.path("bob")))
		var accesses atomic.Int32
		h.statfs = func(string) error { accesses.Add(1); return nil }
		wantMeasured := func(want bool, names ...string) {
			t.Helper()
			for _, name := range names {
				accesses.Store(0)
				found, disk := h.Measure(t.Context(), Request{Path: h.path(name), Background: true})
				alone := h.LeavesAlone(t.Context(), nil, h.path(name))
				if (disk != nil) != want || (accesses.Load() > 0) != want || alone == want {
					t.Errorf("%s: got %+v after %d accesses, want measured: %v", name, found, accesses.Load(), want)
				}
			}
		}
		var busy atomic.Bool
		busy.Store(true)
		go h.Monitor.Run(t.Context(), busy.Load)
		time.Sleep(2 * idleAfter)
		wantMeasured(true, "auto/ann/out", "ann/out", "automatic/out")
		wantMeasured(false, "auto/bob/out", "bob/out", "direct", "direct/out")
		h.Suspect(Request{Path: h.path("auto/ann/typo")}, model.JobVolume{Job: 1})
		h.wantReport("rcd_volumes_unusable=j-1:0")

		busy.Store(false)
		time.Sleep(idleAfter + time.Minute)
		h.wantReport("rcd_volumes_unusable=j-1:0") // an idle host does not forget a fault
		h.must(os.Mkdir(h.path("auto/ann/typo"), 0o755))
		time.Sleep(time.Minute)
		h.wantReport("")
		accesses.Store(0)
		time.Sleep(time.Minute)
		if n := accesses.Load(); n > 0 {
			t.Errorf("an idle host accessed the share %d times", n)
		}
		wantMeasured(false, "auto/ann/out", "ann/out")
		wantMeasured(true, "automatic/out")
		h.want("auto/ann/out", Usable)

		// A foreground measurement, as for a share that is low on space, also permits background
		// accesses.
		h.Measure(t.Context(), Request{Path: h.path("auto/ann")})
		wantMeasured(true, "auto/ann/out")
		time.Sleep(idleAfter + time.Minute)
		wantMeasured(false, "auto/ann/out")
	})
}
