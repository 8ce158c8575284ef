package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"rcd/agent/probe"
	"rcd/model"
)

const (
	anyGPU = -1
	// idleMiB is the most memory that an idle GPU has in use. It allows for an X server without a desktop.
	idleMiB = 256
)

// gpu is what nvidia-smi reports about a GPU at one moment.
type gpu struct {
	index                   int
	uuid, model, driver     string
	totalMiB, usedMiB, busy int // busy is the utilization in percent; all are 0 if not reported
	computeMode, mig        string
	processMiB              map[int]int // by pid
}

// query returns the rows of one of nvidia-smi's tables.
func query(ctx context.Context, table string, columns ...string) (rows [][]string, err error) {
	out, err := output(exec.CommandContext(ctx, "nvidia-smi", "--query-"+table+"="+strings.Join(columns, ","), "--format=csv,noheader,nounits"))
	if err != nil {
		return nil, fmt.Errorf("run nvidia-smi: %w%s", err, out)
	}
	for line := range strings.Lines(out) {
		if row := strings.Split(strings.TrimSpace(line), ", "); len(row) == len(columns) {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// number returns 0 for a text such as "[N/A]".
func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

func readGPUs(ctx context.Context) (all []gpu, err error) {
	rows, err := query(ctx, "gpu", "index", "uuid", "name", "driver_version", "memory.total", "memory.used", "utilization.gpu", "compute_mode", "mig.mode.current")
	if err != nil {
		return nil, err
	}
	processes, err := query(ctx, "compute-apps", "gpu_uuid", "pid", "used_memory")
	for _, r := range rows {
		g := gpu{
			index: number(r[0]), uuid: r[1], model: r[2], driver: r[3], totalMiB: number(r[4]), usedMiB: number(r[5]),
			busy: number(r[6]), computeMode: r[7], mig: r[8], processMiB: map[int]int{},
		}
		for _, p := range processes {
			if p[0] == g.uuid {
				g.processMiB[number(p[1])] = number(p[2])
			}
		}
		all = append(all, g)
	}
	return all, err
}

// checkIdle returns an error if a program uses the GPU.
func (g gpu) checkIdle() error {
	for pid := range g.processMiB {
		return fmt.Errorf("GPU %d is in use by pid %d", g.index, pid)
	}
	if g.usedMiB > idleMiB {
		return fmt.Errorf("GPU %d is in use: %d MiB of its memory are allocated", g.index, g.usedMiB)
	}
	return nil
}

// checkUsable returns an error unless the checks can have the whole GPU.
func (g gpu) checkUsable() error {
	switch {
	case g.mig == "Enabled":
		return fmt.Errorf("GPU %d is split with MIG", g.index)
	case g.computeMode == "Prohibited":
		return fmt.Errorf("the compute mode of GPU %d prohibits all programs", g.index)
	case g.totalMiB == 0: // filling it would take the memory of every program on the machine
		return fmt.Errorf("GPU %d has no memory of its own", g.index)
	}
	return g.checkIdle()
}

// needsHostPIDs is why a check is skipped if the driver's process IDs are not those of this program.
const needsHostPIDs = "requires the host's process IDs, which containers and WSL2 hide"

func seesHostPIDs() bool {
	_, err := os.Lstat("/dev/dxg") // of WSL2
	return probe.SeesHostPIDs() && err != nil
}

// whyNoParts returns why the GPU cannot be divided into testParts, or "".
func (g gpu) whyNoParts() string {
	switch {
	case !seesHostPIDs():
		return needsHostPIDs
	case g.computeMode != "Default":
		return "requires the default compute mode"
	case model.PartBytes(uint64(g.totalMiB)<<20, testParts) < model.MinPartBytes:
		return "requires a GPU with more memory"
	}
	return ""
}

// chooseGPU returns the GPU with an index, or the first usable one.
func chooseGPU(ctx context.Context, index int) (gpu, error) {
	all, err := readGPUs(ctx)
	if err != nil {
		return gpu{}, fmt.Errorf("%w; these tests require an NVIDIA GPU and its driver", err)
	}
	var reasons []error
	for _, g := range all {
		if index != anyGPU && index != g.index {
			continue
		}
		err := g.checkUsable()
		if err == nil {
			return g, nil
		}
		reasons = append(reasons, err)
	}
	if len(reasons) == 0 {
		return gpu{}, errors.New("no such GPU; to list the GPUs, run: nvidia-smi -L")
	}
	return gpu{}, fmt.Errorf("%w\nThese tests require a whole, idle GPU. To see what uses one, run: nvidia-smi", errors.Join(reasons...))
}
