package gpu

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestOnlyUnifiedMemoryIsChargedToTheCgroupOfItsJob(t *testing.T) {
	const attr = "user.rc.gpu_memory" // shims of other builds read it
	b, cgroup := newBench(t), t.TempDir()
	b.stop() // only the test reads the GPU
	if unix.Setxattr(cgroup, attr, []byte("unset"), 0) != nil {
		t.Skip("the temporary directory has no extended attributes")
	}
	wantCharged := func(want string) {
		t.Helper()
		b.label()
		raw := make([]byte, 20)
		if n, err := unix.Getxattr(cgroup, attr, raw); err != nil || string(raw[:n]) != want {
			t.Errorf("charged %q, %v, want %s", raw, err, want)
		}
	}
	b.start(firstJob)
	own, _ := b.process("python", 2, firstJob)
	outsider, _ := b.process("browser", 5, Job{})
	b.with(func() { b.trees[0].Cgroup = cgroup })
	b.setUse(0, own, outsider)
	b.SetModels(map[string]map[string]string{"gpu0": {"vram": "24576M"}})
	wantCharged("unset")
	b.SetModels(map[string]map[string]string{"gpu0": {"vram": "24576M", "unified_memory": "true"}})
	wantCharged("2097152")
	b.setUse(0, outsider)
	wantCharged("0")
}
