package gpus

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rcd/agent/gpu"
	"rcd/internal/testing/amdtree"
	"rcd/internal/testing/exe"
)

// printGPUs prints the variables for the GPUs of a job; "-" is one that is not set.
const printGPUs = `echo ${CUDA_VISIBLE_DEVICES--} ${ROCR_VISIBLE_DEVICES--} ${PET_NPROC_PER_NODE--} $RC_GPU_UUIDS`

// expectOutput runs `rc args… -- sh -c script`, which must print the words of want.
func expectOutput(h *Host, args, script string, want ...string) {
	h.t.Helper()
	if got := h.MustRC(append(strings.Fields(args), "--", "sh", "-c", script)...); got != strings.Join(want, " ") {
		h.t.Errorf("rc %s prints %q, want %q", args, got, strings.Join(want, " "))
	}
}

func TestJobsGetNumbersWhileTheseAreCertain(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(4)
	h := Start(t, d, Options{Stopped: true})
	hook := filepath.Join(h.Dir, "hook")
	must(t, exe.Write(hook, fmt.Sprintf("#!/bin/sh\n%s >%s.out\n", printGPUs, hook)))
	config := fmt.Sprintf("devices: [auto, {name: gpu3, on_acquire: %q}]\n", hook)
	h.SetConfig(config)
	h.StartAgent()
	h.WaitState("ready", "gpu1", "gpu3")
	both := d.UUID(1) + "," + d.UUID(3)
	hold := h.MustRC("hold", "box:gpu1,box:gpu3", "--ttl", "1h", "--reason", "test", "--detach")
	expectOutput(h, "exec "+hold, printGPUs+" $CUDA_DEVICE_ORDER", "1,3 - 2", both, "PCI_BUS_ID")
	expectOutput(h, "exec -d box:gpu3 "+hold, printGPUs, "3 - -", d.UUID(3))
	expectOutput(h, "exec --env CUDA_DEVICE_ORDER=FASTEST_FIRST "+hold, printGPUs, both, "- 2", both)
	if got, want := h.read("hook.out"), d.UUID(3)+" - - "+d.UUID(3)+"\n"; got != want {
		t.Errorf("the hook has %q, want %q", got, want)
	}
	d.SetLost(0, true) // the agent has not scanned since
	expectOutput(h, "exec "+hold, printGPUs, both, "- 2", both)
	d.SetLost(0, false)
	h.SetConfig(config + "gpu_ids: uuid")
	h.SignalAgent(syscall.SIGHUP)
	h.Eventually("the new value of gpu_ids", func() error {
		if !strings.Contains(h.AgentLog(), "gpu_ids") {
			return errors.New("not in the log")
		}
		return nil
	})
	expectOutput(h, "exec "+hold, printGPUs, both, "- 2", both)
}

func TestSeveralGPUsAreWholeUnlessSlicesAreSelected(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(3)
	d.SetMIG(0, 2)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0-mig0", "gpu0-mig1", "gpu1", "gpu2")
	whole, parts := d.UUID(1)+","+d.UUID(2), d.SliceUUID(0, 0)+","+d.SliceUUID(0, 1)
	expectOutput(h, "run --gpus 2", printGPUs, whole, "- 2", whole)
	expectOutput(h, "run --gpus 2 --select mig=on", printGPUs, parts, "- 2", parts)
}

// inMountNamespace returns Options.Prefix for an agent with its own /dev, which has /dev/null and what
// script adds. It skips the test if that or the device filter is not available.
func inMountNamespace(t *testing.T, script string) []string {
	if err := gpu.CheckFilter(t.TempDir()); err != nil {
		t.Skip("needs the device filter: ", err)
	}
	unshare, err := exec.LookPath("unshare")
	if err != nil || exec.Command(unshare, "-m", "true").Run() != nil {
		t.Skip("needs a mount namespace")
	}
	setUp := fmt.Sprintf("PATH=%q; mount -t tmpfs none /dev; mknod -m 666 /dev/null c 1 3; %s", os.Getenv("PATH"), script)
	return []string{unshare, "-m", "/bin/sh", "-ec", "(" + setUp + `); exec "$@"`, "sh"}
}

// printOpen returns a script that prints the files that the filter does not close. They have no
// driver, so the others fail with another error.
func printOpen(pattern string) string {
	return `echo $(for f in ` + pattern + `; do (: <$f) 2>&1 | grep -q permitted || echo $f; done)`
}

// createdContainer runs a job with an image under a program named docker that only records how it
// should create the container. It returns the options for devices and groups, and the visibility variables.
func createdContainer(h *Host, device string) string {
	h.t.Helper()
	must(h.t, exe.Write(filepath.Join(h.Path, "docker"), fmt.Sprintf(`#!/bin/sh
case $1 in
--version) echo Docker;;
ps) echo NAMES;;
image) echo '[{"Id": "sha256:1"}]';;
create) [ ! -e %[1]s/options ] || exit 1 # a trial container follows the failure
	echo "$@" >%[1]s/options; until [ "$1" = --env-file ]; do shift; done; grep VISIBLE "$2" >%[1]s/variables; exit 1;;
esac
`, h.Dir)))
	h.RestartAgent()
	h.Eventually("the label container", func() error {
		if h.Label(device, "container") == "" {
			return fmt.Errorf("%s lacks it", device)
		}
		return nil
	})
	h.RC("run", "-d", "box:"+device, "--image", "x", "--", "true")
	var all []string
	options := strings.Fields(h.read("options"))
	for i, option := range options {
		if slices.Contains([]string{"--device", "--gpus", "--group-add"}, option) && options[i+1] != "0" {
			all = append(all, options[i+1])
		}
	}
	return strings.Join(append(all, strings.Fields(h.read("variables"))...), " ")
}

func TestUnderTheFilterAndInContainersGPUsCountFromZero(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(3)
	// The minors are the reverse of the indexes, and no GPU of this machine has the major.
	h := Start(t, d, Options{Prefix: inMountNamespace(t, `mount -t tmpfs none /proc/driver
		for i in 0 1 2; do
			mknod /dev/nvidia$i c 60 $i
			mkdir -p /proc/driver/nvidia/gpus/0000:1$i:00.0
			echo "Device Minor: $((2-i))" >/proc/driver/nvidia/gpus/0000:1$i:00.0/information
		done
		mkdir /dev/infiniband; touch /dev/nvidiactl /dev/infiniband/uverbs0`)})
	h.WaitState("ready", "gpu1", "gpu2")
	script := "echo $CUDA_VISIBLE_DEVICES $(" + printOpen("/dev/nvidia?") + ")"
	hold := h.MustRC("hold", "box:gpu1,box:gpu2", "--ttl", "1h", "--reason", "test", "--detach")
	expectOutput(h, "exec "+hold, script, "0,1 /dev/nvidia0 /dev/nvidia1")
	expectOutput(h, "exec -d box:gpu2 "+hold, script, "0 /dev/nvidia0")
	h.MustRC("release", hold)
	want := fmt.Sprintf("device=%s /dev/infiniband/uverbs0 /dev/nvidia0 /dev/nvidiactl CUDA_VISIBLE_DEVICES=0 NVIDIA_VISIBLE_DEVICES=%[1]s", d.UUID(2))
	if got := createdContainer(h, "gpu2"); got != want {
		t.Errorf("the container has\n%s, want\n%s", got, want)
	}
}

func TestGPUsHaveNumbersInARentedContainerWithoutTheFilter(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(2)
	h := Start(t, d, Options{Config: "device_filter: false", Prefix: inMountNamespace(t, `mount -t tmpfs none /proc/driver
		for i in 0 1 2 3 4 5 6 7; do
			mkdir -p /proc/driver/nvidia/gpus/0000:1$i:00.0
			echo "Device Minor: $i" >/proc/driver/nvidia/gpus/0000:1$i:00.0/information
		done
		mknod /dev/nvidia0 c 60 0; mknod /dev/nvidia1 c 60 1`)})
	h.WaitState("ready", "gpu0", "gpu1")
	expectOutput(h, "run -d box:gpu1", "echo $CUDA_VISIBLE_DEVICES $("+printOpen("/dev/nvidia?")+")", "1 /dev/nvidia0 /dev/nvidia1")
	if out, _ := h.RCD("agent", "doctor", "--config", h.Config); !strings.Contains(out, "device_filter") {
		t.Errorf("the doctor does not name the key:\n%s", out)
	}
	_, stderr, _ := h.RC("run", "--", "echo", "UserWarning: The NVIDIA driver on your system is too old (found version 12080).")
	if !strings.Contains(stderr, "CUDA "+h.Label("gpu0", "cuda")) {
		t.Errorf("want the driver's version of CUDA after the warning of torch:\n%s", stderr)
	}
}

func TestAMDGPUsAreFoundAndConfined(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/sys/class/drm/renderD128"); err == nil {
		t.Skip("the device files of the test would open a GPU of this machine")
	}
	tree := amdtree.New(t, t.TempDir(), amdtree.Ryzen(0x70), amdtree.Card{Bus: 0x20, Serial: 2}, amdtree.Card{Bus: 0x10, Serial: 1, MiB: 8192})
	h := Start(t, NewDriver(t), Options{NoLibrary: true, Prefix: inMountNamespace(t, `
		for dir in class bus devices; do mount --bind `+tree.Root+`/sys/$dir /sys/$dir; done
		mkdir /dev/dri; touch /dev/kfd
		for n in 0 1 2; do mknod /dev/dri/card$n c 226 $n; mknod /dev/dri/renderD$((128+n)) c 226 $((128+n)); done
		chgrp 4711 /dev/kfd /dev/dri/*; chmod 660 /dev/kfd /dev/dri/*`)})
	h.WaitState("ready", "gpu0", "gpu1")
	if devices := h.Devices(); len(devices) != 2 {
		t.Errorf("devices: %v", devices)
	}
	expectOutput(h, "run --gpus 1 --select vendor=amd,vram<=16G", "echo $("+printGPUs+"; "+printOpen("/dev/kfd /dev/dri/*")+")",
		"- 0 - GPU-0000000000000001 /dev/kfd /dev/dri/card2 /dev/dri/renderD130")
	want := "4711 /dev/kfd /dev/dri/renderD129 NVIDIA_VISIBLE_DEVICES=void ROCR_VISIBLE_DEVICES=0"
	if got := createdContainer(h, "gpu1"); got != want {
		t.Errorf("the container has\n%s, want\n%s", got, want)
	}
}
