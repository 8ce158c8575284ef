package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent"
	"rcd/agent/config"
	"rcd/agent/probe"
	"rcd/model"
)

// scanned is a library that returns the result of one scan.
type scanned func() ([]probe.GPU, error)

// GPUs implements probe.Library.
func (s scanned) GPUs(context.Context) ([]probe.GPU, error) { return s() }

// slowStart is the time of a scan from which the doctor advises persistence mode. With that mode, a scan
// takes less than a second.
const slowStart = 5 * time.Second

// awaitDriver scans the GPUs before the checks, because a driver that starts may need more than their time.
func (h *host) awaitDriver() {
	began := time.Now()
	_, _ = h.scan() // the checks report the error
	h.scanTook = time.Since(began)
}

// needsGPUs reports whether the configuration has a device that is meant to be a GPU.
func (h *host) needsGPUs() bool {
	return h.config.Auto || slices.ContainsFunc(h.config.Devices, func(d config.Device) bool {
		return !d.Simulated && (d.Bind != "" || strings.HasPrefix(d.Name, "gpu"))
	})
}

// driverError returns why a driver cannot be used, also if that of another vendor works.
func (h *host) driverError() error {
	gpus, err := h.scan()
	for _, g := range gpus {
		if err == nil && (errors.Is(g.Err, probe.ErrAbsent) || g.Index < 0) {
			err = g.Err
		}
	}
	return err
}

func (h *host) driver(context.Context) Line {
	switch err := h.driverError(); {
	case err != nil && !h.needsGPUs():
		return ok("not needed: no device is a GPU")
	case errors.Is(err, probe.ErrAbsent):
		return Line{Status: Error, Text: "jobs cannot use GPUs: " + err.Error()}
	case errors.Is(err, probe.ErrHung):
		return Line{Status: Error, Text: "jobs cannot use GPUs: " + err.Error(), Fix: "check dmesg; if it shows no error, " + probe.PersistenceAdvice + "; otherwise reload the driver or reboot"}
	case err != nil:
		return Line{Status: Error, Text: "jobs cannot use GPUs: " + err.Error(), Fix: "check dmesg, then reload the driver or reboot"}
	}
	gpus, _ := h.scan()
	var drivers []string
	for _, g := range gpus {
		text := strings.TrimSpace(g.Facts["vendor"] + " " + g.Facts["driver"])
		if cuda := g.Facts["cuda"]; cuda != "" {
			text += ", CUDA " + cuda
		}
		if text != "" && !slices.Contains(drivers, text) {
			drivers = append(drivers, text)
		}
	}
	line := ok("%s", cmp.Or(strings.Join(drivers, "; "), "it responds"))
	hung := slices.ContainsFunc(gpus, func(g probe.GPU) bool { return errors.Is(g.Err, probe.ErrHung) })
	if h.scanTook >= slowStart && !hung {
		line.Status, line.Fix = Warning, probe.PersistenceAdvice
		line.Text += fmt.Sprintf("; it took %v to start, which delays the agent and other programs", h.scanTook.Round(time.Second))
	}
	return line
}

// withoutGPUs returns the line of a check that has no GPU to examine, if that is so.
func (h *host) withoutGPUs() (Line, bool) {
	gpus, err := h.scan()
	switch {
	case len(gpus) == 0 && !h.needsGPUs():
		return ok("no device is a GPU"), true
	case err != nil:
		return Line{Status: Skipped, Text: "requires a working driver"}, true
	}
	return Line{}, false
}

func (h *host) gpus(ctx context.Context) Line {
	if line, is := h.withoutGPUs(); is {
		return line
	}
	views, notices, err := agent.InspectGPUs(ctx, h.config, scanned(h.scan))
	if err != nil {
		return Line{Status: Error, Text: "cannot list the devices: " + err.Error(), Fix: "run this command as the agent's user"}
	}
	gpus, _ := h.scan()
	var problems []string
	models := map[string]int{}
	for _, v := range views {
		ofHost := slices.ContainsFunc(gpus, func(g probe.GPU) bool { return g.PCI == v.PCI && errors.Is(g.Err, probe.ErrNotReady) })
		switch {
		case v.GPU == "":
		case v.GPU == "ok" || ofHost: // the lines of the driver and the fabric have the cause
			models[cmp.Or(v.Model, "GPU")]++
			problems = append(problems, h.demands(ctx, v.Name, v.UUID)...)
		default:
			problems = append(problems, v.Name+" cannot run jobs: "+v.Detail)
		}
	}
	switch {
	case len(problems) > 0:
		return Line{Status: Error, Text: strings.Join(problems, "; "), Fix: "see rcd agent devices and dmesg"}
	case len(models) == 0 && h.needsGPUs():
		return Line{Status: Error, Text: strings.Join(append(notices, "no device is a usable GPU"), "; "), Fix: "check lspci and dmesg, or correct devices in the configuration"}
	}
	if line, denied := h.amdAccess(); denied {
		return line
	}
	var counts []string
	for _, name := range slices.Sorted(maps.Keys(models)) {
		counts = append(counts, fmt.Sprintf("%d x %s", models[name], name))
	}
	if len(notices) > 0 {
		return Line{Status: Warning, Text: strings.Join(notices, "; ")}
	}
	return ok("%s", cmp.Or(strings.Join(counts, ", "), "no device is a GPU"))
}

// demands returns what a GPU needs before it can run jobs, according to its own records.
func (h *host) demands(ctx context.Context, device, uuid string) (all []string) {
	health, has := h.lib.(probe.Health)
	if !has {
		return nil
	}
	state, err := health.State(ctx, uuid)
	if err == nil && state.Recovery != "" {
		all = append(all, device+" needs "+state.Recovery)
	}
	if err == nil && state.RemapFailed {
		all = append(all, device+" has faulty memory and must be replaced")
	}
	return all
}

// amdAccess returns an error line if a user of jobs cannot open AMD's GPUs, whose nodes belong to a group.
func (h *host) amdAccess() (Line, bool) {
	gpus, _ := h.scan()
	var files []string
	for _, node := range probe.AMDNodes(h.root) {
		usesNode := func(g probe.GPU) bool {
			isAMDPartition := g.MIG && probe.IsAMD(g.UUID)
			return g.UUID == node.UUID || isAMDPartition
		}
		if slices.ContainsFunc(gpus, usesNode) {
			files = append(files, "/dev/kfd", fmt.Sprint("/dev/dri/renderD", node.Minor))
		}
	}
	accounts, _ := h.config.Accounts() // the line of the configuration has the error
	for _, runAs := range slices.Sorted(maps.Keys(accounts)) {
		for _, file := range files {
			as := accounts[runAs]
			if runAs != config.RunAsSubmitter && !as.PerUser && as.Access(unix.R_OK|unix.W_OK, filepath.Join(h.root, file)) != nil {
				return Line{
					Status: Error, Text: fmt.Sprintf("jobs find no AMD GPU, because %s cannot open %s", as.Name, file),
					Fix: "usermod -aG render,video " + as.Name + ", then restart the agent",
				}, true
			}
		}
	}
	return Line{}, false
}

func (h *host) fabric(context.Context) Line {
	if line, is := h.withoutGPUs(); is {
		return line
	}
	gpus, _ := h.scan()
	islands, linked := map[string]bool{}, 0
	for _, g := range gpus {
		if errors.Is(g.Err, probe.ErrFabric) {
			return Line{Status: Error, Text: "jobs cannot use GPUs: " + g.Err.Error()}
		}
		if island := g.Facts[model.NVLinkLabel]; island != "" {
			islands[island] = true
			linked++
		}
	}
	switch len(islands) {
	case 0:
		return ok("no GPUs are connected by NVLink")
	case 1:
		return ok("NVLink connects %d GPUs", linked)
	}
	return ok("NVLink connects %d GPUs in %d islands", linked, len(islands))
}
