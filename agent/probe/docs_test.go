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

// xidTable returns the table of docs/reference/xid.md: errors that concern the device first, numbers with
// the same text in one line.
func xidTable() string {
	var b strings.Builder
	b.WriteString("| XID | means | what it is |\n|---|---|---|\n")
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
			fmt.Fprintf(&b, "| %s | %s | %s |\n", ranges(numbers[text]), m, text)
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
	docs.Check(t, "../..", "xid.md", "# XIDs\n\n```\nrc describe box:gpu0\n```\n\n"+docs.Generated+`
XIDs are the errors of NVIDIA GPUs. The reason of a job lists those that occurred while it ran.

| meaning | effect |
|---|---|
| `+"`device`"+` | the device gets no jobs until an operator [returns it](../operate/repair-host.md) |
| `+"`job`"+` | part of the reason of the job |
| `+"`ignore`"+` | none |

An operator can change the meaning with `+"`xid`"+` in [agent.yaml](agent-yaml.md). Numbers that are not listed mean the job. For details, see
[NVIDIA's catalog](https://docs.nvidia.com/deploy/xid-errors/).

`+xidTable(), *update)
}

func TestRangesOfNumbers(t *testing.T) {
	if got := ranges(slices.Sorted(slices.Values([]uint64{39, 8, 41, 40, 85}))); got != "8, 39-41, 85" {
		t.Error(got)
	}
}
