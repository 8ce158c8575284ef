package describe

import (
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

func TestListsShowNamesIfAJobHasOne(t *testing.T) {
	list := func(cols int, names ...string) string {
		var jobs []wire.Job
		for _, name := range names {
			jobs = append(jobs, wire.Job{ID: "j-48213", Name: name, DeviceID: "gpu-17:gpu0", State: "running", Submitter: "ann", Command: []string{"python", "train.py"}})
		}
		var out strings.Builder
		if err := JobListing(time.Now()).Table(&table.Page{Writer: &out, Cols: cols}, jobs, false); err != nil {
			t.Fatal(err)
		}
		return "\n" + out.String()
	}
	for _, c := range []struct{ got, want string }{
		{list(80, ""), `
JOB      DEVICE       STATE    SUBMITTER  STARTED  DURATION  COMMAND
j-48213  gpu-17:gpu0  running  ann        -        -         python train.py
`},
		{list(100, "学习率", "", "cafe\u0301"), `
JOB      NAME    DEVICE       STATE    SUBMITTER  STARTED  DURATION  COMMAND
j-48213  学习率  gpu-17:gpu0  running  ann        -        -         python train.py
j-48213  -       gpu-17:gpu0  running  ann        -        -         python train.py
j-48213  cafe` + "\u0301" + `    gpu-17:gpu0  running  ann        -        -         python train.py
`},
		{list(80, "lr", "", strings.Repeat("学", 64)), `
JOB      DEVICE       STATE    SUBMITTER  STARTED  DURATION  NAME: COMMAND
j-48213  gpu-17:gpu0  running  ann        -        -         lr: python train.py
j-48213  gpu-17:gpu0  running  ann        -        -         python train.py
j-48213  gpu-17:gpu0  running  ann        -        -         学学学学学学学学学…
`},
	} {
		if c.got != c.want {
			t.Errorf("%s\nwant%s", c.got, c.want)
		}
	}
}
