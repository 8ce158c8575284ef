package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent"
	"rcd/agent/container"
	"rcd/agent/gpu"
	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/agent/state"
	"rcd/internal/disk/room"
)

func (h *host) cgroups(context.Context) Line {
	pid := 0
	if id, alive := proc.ReadPIDFile(filepath.Join(h.config.DataDir, state.PIDFile)); alive {
		pid = id.PID
	}
	return h.withoutSystemd(sharesLine(proc.CheckShares(pid)), "use --mem for jobs")
}

// withoutSystemd replaces a fix that needs units or another kernel, on a machine such as a rented container.
func (h *host) withoutSystemd(line Line, instead string) Line {
	if _, err := os.Stat(filepath.Join(h.root, "run/systemd/system")); err != nil && line.Fix != "" {
		line.Fix = instead + `; see "Without systemd" in docs/reference/install.md`
	}
	return line
}

func sharesLine(e proc.Enforcement) Line {
	enforced := "shares of " + strings.Join(e.Resources, ", ") + " are enforced"
	switch {
	case e.Problem == "":
		return ok("%s", enforced)
	case len(e.Resources) == 0:
		return Line{Status: Warning, Text: "one job can take the CPUs and memory of the others: " + e.Problem, Fix: e.Fix}
	}
	return Line{Status: Warning, Text: "only " + enforced + ": " + e.Problem, Fix: e.Fix}
}

func (h *host) filter(context.Context) Line {
	if gpus, _ := h.scan(); len(gpus) == 0 && !h.needsGPUs() {
		return ok("not needed: no device is a GPU")
	}
	if h.config.NoDeviceFilter {
		return Line{Status: Warning, Text: "a job can open the GPUs of other jobs: agent.yaml has device_filter: false", Fix: "remove that line when jobs no longer need it"}
	}
	if err := gpu.CheckFilter(h.config.DataDir); err != nil {
		const fix = "run the agent and this command as root, on a kernel with cgroup v2 and CONFIG_CGROUP_BPF"
		return h.withoutSystemd(Line{Status: Warning, Text: "a job can open the GPUs of other jobs: " + err.Error(), Fix: fix}, fix)
	}
	return ok("a job can open only its own GPUs")
}

func (h *host) removeIPC(context.Context) Line {
	if _, err := h.config.Accounts(); err != nil {
		return Line{Status: Skipped, Text: "the job user is unknown"}
	}
	if err := agent.CheckRemoveIPC(h.config); err != nil {
		return Line{Status: Warning, Text: err.Error()}
	}
	return ok("a logout does not delete the shared memory of jobs")
}

func (h *host) containers(ctx context.Context) Line {
	const refused = "jobs with --image do not run on this host: "
	engine, err := container.Find(ctx)
	switch {
	case errors.Is(err, container.ErrNoEngine):
		return Line{Status: Warning, Text: refused + err.Error(), Fix: "install one of them, if you need containers"}
	case err != nil:
		return Line{Status: Warning, Text: refused + err.Error(), Fix: "start the engine, and run this command as the agent's user"}
	}
	gpus, _ := h.scan()
	trial := container.Trial{Engine: engine, Options: h.config.ContainerOptions}
	first := slices.IndexFunc(gpus, func(g probe.GPU) bool { return g.Facts["vendor"] == "nvidia" })
	if first < 0 {
		return trialLine(ctx, trial, engine.Name())
	}
	const noGPU = "jobs with --image fail on NVIDIA GPUs: "
	switch {
	case engine.Podman && !h.hasCDI():
		return Line{Status: Warning, Text: noGPU + "podman has no CDI specification for them", Fix: "install the NVIDIA Container Toolkit, then run: nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml"}
	case !engine.Podman && !hasProgram("nvidia-container-runtime-hook", "nvidia-cdi-hook"):
		return Line{Status: Warning, Text: noGPU + "docker has no NVIDIA runtime hook", Fix: "install the NVIDIA Container Toolkit, then restart docker"}
	}
	trial.GPUs = []string{h.toolkitName(gpus[first])}
	return trialLine(ctx, trial, engine.Name()+", with the NVIDIA Container Toolkit")
}

// toolkitName returns the name with which a job would request a GPU from the NVIDIA Container Toolkit.
func (h *host) toolkitName(g probe.GPU) string {
	_, err := os.Stat(filepath.Join(h.root, "dev/dxg"))
	switch {
	case err == nil || !strings.HasPrefix(g.UUID, "GPU-"): // WSL2, or a Jetson
		return "all"
	case len(g.Instances) > 0:
		return g.Instances[0].UUID
	}
	return g.UUID
}

// trialLine starts a container if the host has an image. engine describes what is installed.
func trialLine(ctx context.Context, trial container.Trial, engine string) Line {
	if len(trial.Engine.Images(ctx)) == 0 && !trial.Engine.FromSnap() {
		return ok("%s; no container was started, because the host has no image", engine)
	}
	if deadline, limited := ctx.Deadline(); limited { // the container must be removed before this process exits
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-time.Second))
		defer cancel()
	}
	switch err := trial.Check(ctx); {
	case err == nil:
		return ok("%s; a test container started", engine)
	case ctx.Err() != nil:
		return Line{Status: Warning, Text: engine + "; a test container did not start in time", Fix: "run this command again; if the host is idle, restart " + trial.Engine.Name()}
	case errors.Is(err, container.ErrNoTrial):
		return Line{Status: Warning, Text: engine + "; " + err.Error(), Fix: "set TMPDIR to a directory with free disk space"}
	default:
		return Line{Status: Warning, Text: "jobs with --image do not run on this host: " + container.Summary(err), Fix: trial.Engine.Remedy(err.Error())}
	}
}

func hasProgram(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { _, err := exec.LookPath(name); return err == nil })
}

// hasCDI reports whether a file in the default directories of the Container Device Interface describes
// NVIDIA's GPUs.
func (h *host) hasCDI() bool {
	for _, dir := range []string{"etc/cdi", "var/run/cdi"} {
		files, _ := filepath.Glob(filepath.Join(h.root, dir, "*")) // the pattern is valid
		for _, file := range files {
			if text, _ := os.ReadFile(file); strings.Contains(string(text), "nvidia.com/gpu") {
				return true
			}
		}
	}
	return false
}

const (
	// With less than noSpace, the spool stores little output of a job. lowSpace is used up by one
	// checkpoint or one copy of a project.
	noSpace  = 64 << 20
	lowSpace = 2 << 30
)

func (h *host) disk(context.Context) Line {
	dir := h.config.DataDir
	var fs unix.Statfs_t
	err := unix.Statfs(dir, &fs)
	for errors.Is(err, unix.ENOENT) && dir != filepath.Dir(dir) { // the agent creates it
		dir = filepath.Dir(dir)
		err = unix.Statfs(dir, &fs)
	}
	if err == nil {
		err = unix.Access(dir, unix.W_OK)
	}
	var disk room.Disk
	if err == nil {
		disk, err = room.Stat(h.config.DataDir)
	}
	if err != nil {
		return Line{Status: Error, Text: fmt.Sprintf("jobs cannot start: cannot write to %s: %v", dir, err), Fix: "run this command as the agent's user, or set data_dir"}
	}
	return diskLine(disk, uint32(fs.Type))
}

func diskLine(disk room.Disk, fsType uint32) Line {
	dir, free := disk.Dir, disk.Free.Bytes
	text := fmt.Sprintf("%.1f GiB free for %s", float64(free)/(1<<30), dir)
	if !disk.HasSize() {
		text = "no size limit reported for " + dir
	}
	const more = "free up disk space, or set data_dir to a larger disk"
	switch {
	case disk.Free.Files == 0:
		return Line{Status: Error, Text: "jobs cannot start: no free inodes for " + dir, Fix: "delete files on that disk"}
	case free < noSpace:
		return Line{Status: Error, Text: "jobs lose their logs or fail to start: " + text, Fix: more}
	case fsType == unix.TMPFS_MAGIC:
		return Line{Status: Warning, Text: "a reboot loses job results and credentials: " + dir + " is in memory", Fix: "set data_dir to a local disk"}
	case fsType == unix.NFS_SUPER_MAGIC:
		return Line{Status: Warning, Text: "jobs stall when the file server does: " + dir + " is on NFS", Fix: "set data_dir to a local disk"}
	case free < lowSpace:
		return Line{Status: Warning, Text: "logs and copied files may not fit: " + text, Fix: more}
	}
	return ok("%s", text)
}
