package doctor

import (
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/agent/probe"
)

func TestAMemlockLimitIsLowBelowHalfOfTheMemory(t *testing.T) {
	const memory = 64 << 30
	want(t, "no limit", memlockLine(unix.RLIM_INFINITY, memory, agentUnit), OK, "")
	want(t, "most of the memory", memlockLine(60<<30, memory, agentUnit), OK, "")
	want(t, "the default of systemd", memlockLine(8<<20, memory, agentUnit), Warning, "8192 KiB")
}

func TestCUDARepeatsNoErrorOfAnotherCheck(t *testing.T) {
	auto, board := config.Config{Auto: true}, config.Config{Devices: []config.Device{{Name: "fpga0"}}}
	want(t, "no driver, or no cgo", hostWith(t, auto, probe.ErrNotInstalled).cuda(t.Context()), Skipped, "driver")
	want(t, "hung driver", hostWith(t, auto, probe.ErrHung).cuda(t.Context()), Skipped, "driver")
	want(t, "no fabric", hostWith(t, auto, nil, card(0, probe.ErrFabric)).cuda(t.Context()), Skipped, "usable")
	want(t, "only a board", hostWith(t, board, probe.ErrNotInstalled).cuda(t.Context()), OK, "no device")
}
