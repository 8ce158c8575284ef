package describe

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

func TestDevicesShowModelAndMemoryIn80Columns(t *testing.T) {
	cards := []struct{ model, vram, want string }{
		{"NVIDIA H100 80GB HBM3", "81559M", `H100 80GB.* 80G `},
		{"NVIDIA L40S", "46068M", `L40S +48G `},
		{"Tesla T4", "15360M", `T4 +16G `},
		{"NVIDIA RTX PRO 6000 Blackwell Max-Q Workstation Edition", "97887M", `RTX PRO 6000.* 96G `},
		{"", "512M", `- +512M `},
	}
	var devices []wire.DeviceView
	for i, c := range cards {
		devices = append(devices, wire.DeviceView{
			Device: wire.Device{ID: fmt.Sprint("node-017:gpu", i), State: "busy", Labels: []wire.Label{{Key: "model", Value: c.model}, {Key: "vram", Value: c.vram}}},
			JobID:  "j-1", Holder: "annika", ElapsedSeconds: 3725, Command: strings.Fields("python train.py --config configs/large.yaml"),
		})
	}
	var out strings.Builder
	if err := DeviceListing.Table(&table.Page{Writer: &out, Cols: 80}, devices, false); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(out.String(), "\n")
	for i, c := range cards {
		want := regexp.MustCompile(devices[i].Device.ID + " +busy +" + c.want + ".*annika.*train")
		if line := lines[i+1]; !want.MatchString(line) || utf8.RuneCountInString(line) > 80 {
			t.Errorf("want %s in 80 columns:\n%s", want, &out)
		}
	}
}
