package gpu

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
)

// tree writes files below a directory that replaces "/".
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestDeviceFilesOfGPUs(t *testing.T) {
	const (
		gpus = "proc/driver/nvidia/gpus/"
		caps = "proc/driver/nvidia/capabilities/gpu1/mig/"
	)
	files := map[string]string{
		gpus + "0000:3b:00.0/information":                     "Model: \t\t NVIDIA H100 80GB HBM3\nIRQ:   \t\t 155\nGPU UUID: \t GPU-a\nBus Location: \t 0000:3b:00.0\nDevice Minor: \t 1\nGPU Excluded:\t No\n",
		gpus + "0000:af:00.0/information":                     "GPU UUID: \t GPU-????????-????-????-????-????????????\nDevice Minor: \t 0\n",
		"sys/bus/pci/devices/0000:3b:00.0/drm/card2/dev":      "226:2\n",
		"sys/bus/pci/devices/0000:3b:00.0/drm/renderD129/dev": "226:129\n",
		"sys/bus/pci/devices/0000:00:02.0/drm/card0/dev":      "226:0\n",
		"proc/devices":            "Character devices:\n  1 mem\n195 nvidia-frontend\n508 nvidia-caps\n\nBlock devices:\n259 blkext\n",
		caps + "gi1/access":       "DeviceFileMinor: 12\nDeviceFileMode: 292\nDeviceFileModify: 1\n",
		caps + "gi1/ci0/access":   "DeviceFileMinor: 13\n",
		caps + "config":           "DeviceFileMinor: 1\n",
		"dev/nvidia-caps/no-node": "", "dev/nvidia7": "not a device",
	}
	root := tree(t, files)
	want := []card{
		{number: 0, pci: "0000:af:00.0", nodes: []proc.DeviceNode{{Major: 195, Minor: 0}}, parts: map[string]proc.DeviceNode{}},
		{number: 1, uuid: "GPU-a", pci: "0000:3b:00.0", nodes: []proc.DeviceNode{{Major: 195, Minor: 1}, {Major: 226, Minor: 2}, {Major: 226, Minor: 129}}, parts: map[string]proc.DeviceNode{"gi1": {Major: 508, Minor: 12}, "gi1/ci0": {Major: 508, Minor: 13}}},
	}
	if got := findCards(root); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	for _, name := range []string{"nvidia0", "nvidia2", "nvidiactl", "nvidia-uvm"} {
		if err := unix.Mknod(filepath.Join(root, "dev", name), unix.S_IFCHR|0o666, int(unix.Mkdev(1, 9))); err != nil {
			t.Skip("cannot create device nodes: ", err)
		}
	}
	want[0].nodes = []proc.DeviceNode{{Major: 1, Minor: 9}} // the numbers of the file are used
	want[0].inDev = true
	want = append(want, card{number: 2, inDev: true, nodes: []proc.DeviceNode{{Major: 1, Minor: 9}}})
	if got := findCards(root); !reflect.DeepEqual(got, want) {
		t.Errorf("with device files:\ngot  %+v\nwant %+v", got, want)
	}
	if got := findCards(t.TempDir()); len(got) > 0 {
		t.Errorf("a host without GPUs has %+v", got)
	}
}
