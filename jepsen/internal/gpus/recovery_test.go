package gpus

import (
	"testing"
)

func TestAGPUReturnsWhenTheDriverWithdrawsARequestThatNeedsNoReset(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(4)
	for gpu, action := range []int{3, 5, 1, 3} {
		d.SetRecovery(gpu, action, Success)
	}
	h := Start(t, d, Options{})
	h.WaitState("unhealthy", "gpu0", "gpu1", "gpu2", "gpu3")
	for gpu := range 3 {
		d.SetRecovery(gpu, 0, Success)
	}
	h.RestartAgent() // it reads the GPUs at once
	h.WaitState("ready", "gpu0", "gpu1")
	h.WaitState("unhealthy", "gpu2", "gpu3")
}
