// Package gpus tests the real rcd, built with cgo, against a stand-in for NVIDIA's library
// libnvidia-ml.so.1. The agent loads it as it loads the real one. It is in jepsen/standin.
//
//	d := NewDriver(t) // two idle GPUs
//	d.SetCount(4)
//	h := Start(t, d, Options{})
//	h.WaitState("ready", "gpu0", "gpu1", "gpu2", "gpu3")
//	d.SetLost(2, true)
//	h.WaitState("unhealthy", "gpu2")
//	h.MustRC("run", "--", "true")
//
// The tests need a C compiler, and no GPU. With go test -run they build rc and rcd, unless
// RC_TEST_GPU_BIN names a directory that has both, as scripts/build writes it.
//
// Start with Driver, then Host. CompileLibrary is for tests that start their own agent.
package gpus
