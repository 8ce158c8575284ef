package shim

import (
	"fmt"
	"path/filepath"
	"testing"

	"rcd/agent/proc"
	"rcd/model"
)

// The tests pass with and without a memory controller.

// holding is a command that fills a buffer of so many MiB, and keeps it because its reader does not read.
func holding(mib int) string { return fmt.Sprintf("dd if=/dev/zero bs=%dM count=1 | sleep 600", mib) }

func TestAJobAboveItsMemoryLimitIsKilledAsAWhole(t *testing.T) {
	t.Parallel()
	for _, line := range []string{holding(96), holding(40) + " & " + holding(40) + "; exit 0"} {
		cfg := job(t, "trap '' TERM; "+line)
		cfg.Spec.Limits.Memory = 64 << 20
		r := await(t, start(t, cfg))
		wantEnd(t, r, model.EndOutOfMemory, 137, "it needed more than its limit of 64 MiB; use less memory or raise --mem")
		if r.Origin != model.OriginJob {
			t.Errorf("%s: origin %v", line, r.Origin)
		}
	}
}

func TestFilesLargerThanTheMemoryLimitDoNotKillAJob(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "sparse")
	cfg := job(t, fmt.Sprintf("truncate -s 256M %s && dd if=%[1]s of=/dev/null bs=16M", file))
	cfg.Spec.Limits.Memory = 64 << 20
	wantEnd(t, await(t, start(t, cfg)), model.EndExited, 0, "")
}

func TestLimitsAreStoredOutsideOfTheSpecAndItsExtras(t *testing.T) {
	spec := specOf("true")
	spec.Devices, spec.Limits = []string{"box:cpu/1"}, Limits{Memory: 1 << 30, CPUs: 4, Slots: 2}
	spec.Share = &proc.Share{Lease: "l", Devices: 1, HostDevices: 8, Slots: 2, InSlot: true}
	dir := t.TempDir()
	if _, err := place(dir, spec, "mark"); err != nil {
		t.Fatal(err)
	}
	if got, err := Load(dir); err != nil || got.Limits != spec.Limits || *got.Share != *spec.Share {
		t.Errorf("loaded %+v, %v", got, err)
	}
	var earlier struct {
		Share struct {
			Lease       string `cbor:"1,keyasint"`
			Devices     int    `cbor:"2,keyasint"`
			HostDevices int    `cbor:"3,keyasint"`
		} `cbor:"1,keyasint"`
	}
	if err := readRecord(dir, extrasName, kindExtras, &earlier); err != nil {
		t.Errorf("an earlier build loses the extras: %v", err)
	}
}
