// Package gpus tests a real cgo build of rcd against a mock of NVIDIA's libnvidia-ml.so.1. The
// agent loads the mock, from jepsen/standin, exactly as it loads the real library.
//
//	d := NewDriver(t) // two idle GPUs
//	d.SetCount(4)
//	h := Start(t, d, Options{})
//	h.WaitState("ready", "gpu0", "gpu1", "gpu2", "gpu3")
//	d.SetLost(2, true)
//	h.WaitState("unhealthy", "gpu2")
//	h.MustRC("run", "--", "true")
//
// The tests require a C compiler but no GPU. With go test -run they build rc and rcd, unless
// RC_TEST_GPU_BIN points to a directory containing both binaries, as written by scripts/build.
//
// Start with Driver, then Host. CompileLibrary is for tests that start their own agent.
package gpus
