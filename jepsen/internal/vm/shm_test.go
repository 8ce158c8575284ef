package vm

import "testing"

func TestAKilledJobLeavesOnlyTheSharedMemoryThatOthersNeed(t *testing.T) {
	h := useHost(t)
	t.Cleanup(func() { h.run("rm -f /dev/shm/*") })
	h.run("touch /dev/shm/older; rc run -d box:gpu0 -- sh -c 'echo data >/dev/shm/kept'")
	killed := h.submit("-d box:gpu0", "for f in older left open; do echo data >/dev/shm/$f; done; echo running; exec sleep infinity")
	h.awaitOutput(killed, "running")
	reader := h.submit("-d box:gpu1", "exec 3</dev/shm/open; echo running; exec sleep infinity")
	h.awaitOutput(reader, "running")
	h.run("rc kill " + killed + "; rc wait " + killed + " || true")
	if files := h.run("echo $(ls /dev/shm)"); files != "kept older open" {
		t.Errorf("/dev/shm has %q, want kept, older and open", files)
	}
	h.wantRunning(reader)
}
