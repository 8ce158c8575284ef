package vm

import (
	"encoding/json"
	"testing"
)

// wantDoctor checks the status of a line of rcd agent doctor.
func (h *host) wantDoctor(check, want string) {
	h.t.Helper()
	var lines []struct{ Check, Status string }
	out := h.stdout("rcd agent doctor -o json")
	if err := json.Unmarshal([]byte(out), &lines); err != nil {
		h.t.Fatalf("%v: %s", err, out)
	}
	for _, line := range lines {
		if line.Check == check && line.Status == want {
			return
		}
	}
	h.t.Errorf("the check %q is not %s: %s", check, want, out)
}

func TestTheDoctorFindsCgroupsAndTheFilterUnderTheShippedUnits(t *testing.T) {
	h := useHost(t)
	h.wantDoctor("cgroups", "ok")
	h.wantDoctor("device filter", "ok")
}

func TestTheDoctorTestsCUDAOnEachFreeGPUUnderTheFilterOfAJob(t *testing.T) {
	h := useHost(t)
	t.Cleanup(func() { h.run("rm -f /run/nvml-stand-in/cuda_*; chmod 666 /dev/nvidia1") })
	h.awaitOutput(h.submit("-d box:gpu1", "echo running; sleep 1000"), "running")
	// CUDA now ignores its variable, so only the filter can hide the other GPUs.
	h.run("cd /run/nvml-stand-in; echo '*' >cuda_visible; install -m 666 /dev/null cuda_calls")
	h.wantDoctor("CUDA", "ok")
	const want = "0 1000\n2 1000\n3 1000"
	if got := h.run(`awk '/^cuMemAlloc/ {print $2, $3}' /run/nvml-stand-in/cuda_calls | sort`); got != want {
		t.Errorf("GPUs and users of the allocations: %q, want %q", got, want)
	}
	h.run("chmod 600 /dev/nvidia1") // root could still use gpu0
	h.wantFailure("rcd agent doctor", "gpu0: cuInit")
}
