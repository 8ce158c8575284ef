package errorlog

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestExceptionSkipsWhatFollowsIt(t *testing.T) {
	const (
		want   = "RuntimeError: CUDA error: device-side assert triggered"
		raised = "Traceback (most recent call last):\n  File \"train.py\", line 8, in <module>\n    loss.backward()\n" + want + "\n"
		advice = "CUDA kernel errors might be asynchronously reported at some other API call.\n" +
			"For debugging consider passing CUDA_LAUNCH_BLOCKING=1\nCompile with `TORCH_USE_CUDA_DSA` to enable device-side assertions.\n\n"
		torchrun = "Traceback (most recent call last):\n  File \"torchrun\", line 8, in <module>\n    main()\n" +
			"torch.distributed.elastic.multiprocessing.errors.ChildFailedError:\n=====\ntrain.py FAILED\n  traceback : To enable traceback see\n=====\n"
	)
	failed := &wire.Job{State: "failed", Code: "exited", ExitCode: new(1)}
	for log, want := range map[string]string{
		raised + advice:                  want,
		want + "\n" + advice:             want, // the searched end of the log may lack the traceback
		raised + "wandb: Find logs\n":    want,
		raised + "over\nseveral lines\n": want,
		"[rank1]: " + strings.ReplaceAll(raised+advice, "\n", "\n[rank1]: ") + "\n" + torchrun: want,
		raised + "epoch 2\nloss is NaN\n": "",
		"no such file\n":                  "",
	} {
		if got := Exception(failed, log); got != want {
			t.Errorf("got %q, want %q for\n%s", got, want, log)
		}
	}
	if got := Exception(&wire.Job{State: "succeeded", ExitCode: new(0)}, raised); got != "" {
		t.Errorf("a job that has succeeded has the exception %q", got)
	}
}
