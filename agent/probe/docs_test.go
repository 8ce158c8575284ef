package probe

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/docs"
)

var update = flag.Bool("update", false, "write the page instead of comparing")

// xidNotes explain descriptions in the manual only, because the descriptions themselves are replicated in job
// reasons and faults. The key is the first XID of a row.
var xidNotes = map[uint64]string{
	14:  "NVIDIA does not use these numbers",
	37:  "the firmware received an unknown command",
	38:  "the firmware timed out",
	61:  "a GPU microcontroller",
	62:  "a GPU microcontroller",
	93:  "too many writes to the GPU's InfoROM",
	94:  "limited to one application",
	95:  "not limited to one application",
	136: "link initialization failed",
}

// xidTable returns the table of docs/reference/xid.md: errors that concern the device first, numbers with
// the same text in one line.
func xidTable() string {
	var b strings.Builder
	b.WriteString("| XID | Default class | Error description |\n|---|---|---|\n")
	for _, m := range []Meaning{MeansDevice, MeansJob, MeansIgnore} {
		var texts []string
		numbers := map[string][]uint64{}
		for number := range uint64(1000) {
			x := LookUp(number, nil)
			if x.Meaning != m || x.Text == unknownText {
				continue
			}
			if numbers[x.Text] == nil {
				texts = append(texts, x.Text)
			}
			numbers[x.Text] = append(numbers[x.Text], x.Number)
		}
		for _, text := range texts {
			description := text
			if note := xidNotes[numbers[text][0]]; note != "" {
				description += " (" + note + ")"
			}
			fmt.Fprintf(&b, "| %s | `%s` | %s |\n", ranges(numbers[text]), m, description)
		}
	}
	return b.String()
}

// ranges formats sorted numbers, such as "8, 39-41".
func ranges(numbers []uint64) string {
	var parts []string
	for len(numbers) > 0 {
		n := 1
		for n < len(numbers) && numbers[n] == numbers[0]+uint64(n) {
			n++
		}
		part := fmt.Sprint(numbers[0])
		if n > 1 {
			part += fmt.Sprintf("-%d", numbers[n-1])
		}
		parts, numbers = append(parts, part), numbers[n:]
	}
	return strings.Join(parts, ", ")
}

// To update the page: scripts/reference.
func TestReferenceOfXIDs(t *testing.T) {
	docs.Check(t, "../..", "xid.md", "# NVIDIA XID errors\n\n"+
		"An XID is an error number reported by the NVIDIA driver. When a job finishes, its reason lists the XIDs that occurred\n"+
		"while it ran. To inspect a GPU after an error:\n\n"+
		"```\n"+
		"rc describe box:gpu0\n"+
		"```\n\n"+
		docs.Generated+"\n"+
		"## How rc handles XIDs\n\n"+
		"| XID class | Action |\n"+
		"|---|---|\n"+
		"| `device` | rc takes the GPU out of service until an operator [returns it to service](../operate/repair-host.md). |\n"+
		"| `job` | rc reports the XID as an application error in the job's reason. The GPU stays in service. |\n"+
		"| `ignore` | rc takes no action. |\n\n"+
		"Unlisted XIDs are treated as application errors. To reclassify an XID, set `xid` in [agent.yaml](agent-yaml.md).\n\n"+
		"On a GPU with [parts](resources.md#gpu-parts), a `device` XID takes every part out of service. The driver does not say\n"+
		"which job caused a `job` XID, so rc reports it only for the GPU's jobs that fail, as possibly caused by another job.\n\n"+
		"## XIDs by class: device fault, job error or ignored\n\n"+
		"In these descriptions, a *channel* is a process's GPU command queue, and *retired* hardware is no longer used. See\n"+
		"[NVIDIA's XID catalog](https://docs.nvidia.com/deploy/xid-errors/) for details.\n\n"+xidTable(), *update)
}

func TestRangesOfNumbers(t *testing.T) {
	if got := ranges(slices.Sorted(slices.Values([]uint64{39, 8, 41, 40, 85}))); got != "8, 39-41, 85" {
		t.Error(got)
	}
}
