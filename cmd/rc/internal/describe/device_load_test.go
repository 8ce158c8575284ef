package describe

import (
	"strings"
	"testing"

	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

func TestTheLoadOfGPUsFitsIntoEightyColumns(t *testing.T) {
	devices := []wire.DeviceView{{
		Device: wire.Device{ID: "node-17:gpu0", State: "busy", Labels: []wire.Label{
			{Key: "model", Value: "NVIDIA A100-SXM4-80GB"}, {Key: "vram", Value: "81559M"},
		}},
		Holder: "ann", JobID: "j-1", Command: []string{"python", "train.py"},
		Load: &wire.GPULoad{Utilization: new(100), MemoryUsed: new(uint64(61 << 30))},
	}}
	var out strings.Builder
	if err := ListingOfDevices(devices).Table(&table.Page{Writer: &out, Cols: 80}, devices, false); err != nil {
		t.Fatal(err)
	}
	const want = `DEVICE        STATE  MODEL           VRAM  USED  UTIL  HOLDER  COMMAND
node-17:gpu0  busy   A100-SXM4-80GB  80G   61G   100%  ann     python train.py
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}
