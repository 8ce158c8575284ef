package slurm

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"rcd/client"
)

func TestSbatchTranslatesASetup(t *testing.T) {
	t.Chdir(t.TempDir())
	flags, stderr, ok := testOnly(t, "#!/bin/sh\n#SBATCH --sync=. --setup=\"pip install -e .[a]\"\ntrue\n", nil, "--rebuild")
	if want := "--setup 'pip install -e .[a]' --rebuild --sync ."; !ok || !strings.Contains(flags, want) {
		t.Errorf("got %q and %q, want %q", flags, stderr, want)
	}
	checkTranslations(t, nil, [][2]string{
		{"--setup=make", "error: add --sync"},
		{"--sync=. --rebuild", "error: add --setup"},
		{"--sync=. --array=0-1 --setup={array_task}", "error: RC_EACH_ARRAY_TASK"},
	})
}

func TestTheBuildGetsTheExportedVariablesThatItDependsOn(t *testing.T) {
	r := &submission{setup: `PATH=$PATH pip install "a==${VERSION}" -i "https://$INDEX_TOKEN@b"`}
	for pair := range strings.FieldsSeq("PIP_NO_INDEX=1 VERSION=2 INDEX_TOKEN=s3cret4f1c9a7e5b2d PIP_INDEX_URL=//s3cret4f1c9a7e5b2d@b UV_LABEL_KEY=Sentiment2 PATH=/mine OTHER=3 UV_PROJECT_ENVIRONMENT=/mine") {
		r.Env = append(r.Env, []byte(pair))
	}
	o := client.SubmitOptions{Env: map[string]string{}}
	r.addSetup(&o)
	want := map[string]string{"PIP_NO_INDEX": "1", "VERSION": "2", "INDEX_TOKEN": "s3cret4f1c9a7e5b2d", "PIP_INDEX_URL": "//s3cret4f1c9a7e5b2d@b", "UV_LABEL_KEY": "Sentiment2"}
	if o.Setup != r.setup || !maps.Equal(o.Env, want) || !slices.Equal(o.Secrets, []string{"INDEX_TOKEN", "PIP_INDEX_URL"}) {
		t.Errorf("%+v", o)
	}
}
