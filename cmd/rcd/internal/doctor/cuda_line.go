package doctor

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/agent"
	"rcd/agent/probe"
	"rcd/cmd/rcd/internal/cuda"
)

// finding is the result of the CUDA check for one device.
type finding struct {
	Line
	device string
	hung   bool
}

func skipped(d agent.JobPreview, why string) finding {
	return finding{device: d.Device, Line: Line{Status: Skipped, Text: "not tested: " + why}}
}

func (h *host) findingOf(d agent.JobPreview, r cuda.Report) finding {
	line := Line{Status: Error, Verdict: Failed, Text: r.Text}
	switch r.Result {
	case cuda.Passed:
		line = ok("allocated memory as the user %s", d.Account.Name)
		line.Verdict = Passed
	case cuda.NotRun:
		line = Line{Status: Warning, Text: "not tested: " + r.Text, Fix: "check that every user can run rcd, then run: sudo rcd agent doctor"}
	case cuda.NoLibrary:
		line.Fix = "install the driver's package with " + cuda.Library + ", such as libcuda1, libnvidia-compute or nvidia-driver-cuda-libs"
		if h.exists("dev/dxg") {
			line.Fix = probe.WSLLibraryAdvice
		}
	case cuda.Prohibited:
		line.Fix = "nvidia-smi -c DEFAULT -i " + cmp.Or(d.Parent, d.UUID)
	case cuda.WrongGPU:
		line.Fix = "set gpu_ids: uuid in agent.yaml; if it is set, reload the driver or reboot"
	default:
		line.Fix = h.fixOf(r.Code, d.Account.Name)
	}
	return finding{Line: line, device: d.Device, hung: r.Result == cuda.Hung}
}

// fixOf returns the fix for an error that CUDA has returned to a user.
func (h *host) fixOf(code cuda.Code, user string) string {
	access := "check that " + user + " can read and write /dev/nvidia*"
	switch code {
	case cuda.NotInitialized:
		if h.mayUseHMM() {
			return "with NVIDIA's open kernel module, turn off HMM: " +
				"run echo 'options nvidia_uvm uvm_disable_hmm=1' | sudo tee /etc/modprobe.d/nvidia-uvm-hmm.conf, then reboot"
		}
	case cuda.Unknown:
		if h.exists("dev/dxg") { // WSL2 has no module
			return "restart WSL"
		}
		if !h.exists("dev/nvidia-uvm") {
			return "/dev/nvidia-uvm is missing; run now and at each boot: nvidia-modprobe -u -c 0"
		}
		return access + "; after a suspend, stop all programs that use CUDA, then run: modprobe -r nvidia_uvm && modprobe nvidia_uvm"
	case cuda.NoDevice, cuda.OperatingSystem:
		return access + ", and check dmesg"
	case cuda.OutOfMemory, cuda.DeviceUnavailable:
		return "look for programs on the GPU with nvidia-smi; if there is none, reset the GPU or reboot"
	case cuda.StubLibrary, cuda.CompatNotSupportedOnDevice:
		return "remove the CUDA toolkit's stubs and compat directories from LD_LIBRARY_PATH and /etc/ld.so.conf.d, then run ldconfig"
	case cuda.SystemDriverMismatch:
		return "install " + cuda.Library + " to match the driver version; after an upgrade, reboot"
	case cuda.SystemNotReady:
		return "start nvidia-fabricmanager.service; its version must match the driver"
	case cuda.DeviceNotLicensed:
		return "check the vGPU license and nvidia-gridd.service"
	case cuda.MPSConnectionFailed:
		return "restart or stop nvidia-cuda-mps-control"
	}
	return "check dmesg, then reload the driver or reboot"
}

// mayUseHMM reports whether the driver may use heterogeneous memory management, with which cuInit fails on some
// kernels: issues 797, 901 and 947 of github.com/NVIDIA/open-gpu-kernel-modules. A container can hide both files.
func (h *host) mayUseHMM() bool {
	disabled, _ := os.ReadFile(filepath.Join(h.root, "sys/module/nvidia_uvm/parameters/uvm_disable_hmm"))
	if strings.HasPrefix(string(disabled), "Y") || h.exists("dev/dxg") {
		return false
	}
	version, err := os.ReadFile(filepath.Join(h.root, "proc/driver/nvidia/version"))
	return err != nil || strings.Contains(string(version), "Open Kernel Module")
}

func (h *host) exists(path string) bool {
	_, err := os.Stat(filepath.Join(h.root, path))
	return err == nil
}

// summarize returns one line for at least one finding. It begins with the worst, and names devices with
// the same result together. It is Skipped only if no GPU was tested.
func summarize(all []finding) Line {
	order := []Status{Error, Warning, OK, Skipped}
	slices.SortStableFunc(all, func(a, b finding) int { return slices.Index(order, a.Status) - slices.Index(order, b.Status) })
	var texts, fixes []string
	devices := map[string][]string{} // by text
	var verdict Verdict
	for _, f := range all {
		verdict = cmp.Or(verdict, f.Verdict) // failures are sorted first
		if devices[f.Text] == nil {
			texts = append(texts, f.Text)
		}
		devices[f.Text] = append(devices[f.Text], f.device)
		if f.Fix != "" && !slices.Contains(fixes, f.Fix) {
			fixes = append(fixes, f.Fix)
		}
	}
	for i, text := range texts {
		texts[i] = strings.Join(devices[text], ", ") + ": " + text
	}
	return Line{Status: all[0].Status, Verdict: verdict, Text: strings.Join(texts, "; "), Fix: strings.Join(fixes, "; ")}
}
