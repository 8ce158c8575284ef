package slurm

import (
	"bytes"
	"testing"

	"rcd/internal/jobenv/hostenv"
)

func TestOnlyAValueInExportReplacesTheTemporaryDirectory(t *testing.T) {
	const own = "(the submitter's own)"
	inJob := []string{hostenv.TempParentEnv + "=/scratch"}
	for _, c := range []struct {
		environ                []string
		exported, export, want string
	}{
		{nil, "TMPDIR=/scratch", "", "/scratch"},
		{nil, "TMPDIR=/scratch", "TMPDIR", "/scratch"},
		{nil, "TMPDIR=/scratch", "ALL,MY_TMPDIR=/x", "/scratch"},
		{nil, "TMPDIR=/scratch", "ALL,TMPDIR=/scratch", own},
		{nil, "TMPDIR=/scratch/{array_task}", "", ""},
		{nil, "", "NONE", ""},
		{inJob, "", "", "/scratch"},
		{inJob, "TMPDIR=/scratch/rc-0123456789ab/tmp/sub", "", "/scratch"},
		{inJob, "TMPDIR=/other", "", "/other"},
	} {
		got, private := tempParent(c.environ, bytes.Fields([]byte(c.exported)), c.export)
		if !private {
			got = own
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
