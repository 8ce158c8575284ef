package e2e

import (
	"errors"
	"strings"
	"testing"
)

func TestVolumesThatFillADiskAreChargedToTheirOwner(t *testing.T) {
	t.Parallel()
	c := startPerUserWith(t, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"box": 400}}, "useradd -m ann; useradd -m bob")
	ann, bob := c.inProject("ann"), c.inProject("bob")
	bob.must("rc wait $(rc run --detach sh -c 'head -c 8000000 /dev/zero > model.pt')")
	ann.must("rc volume add data")
	// This leaves 15%, which is between the warning threshold and the reserve.
	ann.must(`rc run sh -c 'head -c $(stat -f -c "%a %b %S" . | (read free size block; echo $(((free - size * 15 / 100) * block)))) /dev/zero > data/big'`)

	c.statusHas("ann's volumes use", true)
	status, _, _ := c.exitOf("", "status")
	if status = oneLine(status); !strings.Contains(status, "nearly full") || strings.Contains(status, "--delete") {
		t.Errorf("want a low disk, and no deletion: %s", status)
	}
	c.Eventually("a complete measurement", func() error {
		if out := bob.must("rc describe box -o json"); strings.Contains(out, `"partial"`) {
			return errors.New(out)
		}
		return nil
	})
	bob.says(0, "rc hosts; rc describe box", `(?s)nearly full.*ann +\d+\.\d MB.*bob +- +8\.\d MB`)
	bob.says(0, "rc describe box -o json", `"volume_bytes": [1-9]\d{8},`)
	if out := bob.must("rc describe box -o json; rc run --detach --ignore-changes true 2>&1"); strings.Contains(out, "rc-volumes/") || strings.Contains(out, "largest user") {
		t.Errorf("bob sees ann's paths or warning: %s", out)
	}
	const warning = "largest user.*volumes.*rc volume list --all"
	ann.says(0, "rc run --detach true", warning)
	ann.says(0, "rc run --detach --each seed=1,2 echo {seed}", warning)
	ann.says(0, "rc volume list --all", `live +\d+\.\d MB.*/data`)

	// The root file system is larger than the host's disk.
	bob.says(0, "rc devices --select 'disk_free_bytes<=400M' -o name", "box:gpu0")
}
