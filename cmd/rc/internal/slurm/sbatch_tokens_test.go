package slurm

import (
	"strings"
	"testing"
)

func TestSbatchAndSrunRefuseATokenOnlyInTheName(t *testing.T) {
	const token = "hf_s3cret4f1c9a7e5b2d"
	for _, name := range []string{"HOME", "XDG_CONFIG_HOME"} { // where a login would be
		t.Setenv(name, t.TempDir())
	}
	for _, c := range []struct {
		words []string
		want  string // part of the error; "": accepted
	}{
		{[]string{"sbatch", "--wrap", "train --key " + token}, ""},
		{[]string{"srun", "-n2", "train", token}, ""},
		{[]string{"srun", "-J", token, "train"}, "the job name contains the value of HF_TOKEN"},
		{[]string{"sbatch", "-J", token, "--wrap", "train"}, "the job name contains the value of HF_TOKEN"},
		{[]string{"sbatch", "--wrap", `train "$HF_TOKEN" sentiment`}, ""},
		{[]string{"srun", "--export=ALL,OTHER=" + token, "train", "sentiment"}, ""},
	} {
		var out strings.Builder
		call := &Call{
			Name: c.words[0], Args: append([]string{"--test-only"}, c.words[1:]...), Environ: []string{"HF_TOKEN=" + token, "LABEL_KEY=sentiment"},
			Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out,
		}
		accepted := call.Run(t.Context(), nil) == 0
		if got := out.String(); accepted != (c.want == "") || !strings.Contains(got, c.want) || (!accepted && strings.Contains(got, token)) {
			t.Errorf("%q: got %q, want %q", c.words, got, c.want)
		}
	}
}
