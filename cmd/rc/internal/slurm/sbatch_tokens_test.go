package slurm

import (
	"strings"
	"testing"
)

func TestSbatchAndSrunRefuseATokenInTheCommandLine(t *testing.T) {
	const token = "hf_s3cret4f1c9a7e5b2d"
	for _, name := range []string{"HOME", "XDG_CONFIG_HOME"} { // where a login would be
		t.Setenv(name, t.TempDir())
	}
	for _, c := range []struct {
		words []string
		want  string // part of the error; "": accepted
	}{
		{[]string{"sbatch", "-t5", "--wrap", "train --key " + token}, `: rc sbatch --test-only --time=5 --wrap 'train --key "$HF_TOKEN"'`},
		{[]string{"srun", "-n2", "train", token}, `: rc srun --test-only --ntasks=2 sh -c 'exec train "$HF_TOKEN"'`},
		{[]string{"srun", "--export=NONE", "train", token}, "add HF_TOKEN to --export"},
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
		if got := out.String(); accepted != (c.want == "") || !strings.Contains(got, c.want) || strings.Contains(got, token) {
			t.Errorf("%q: got %q, want %q", c.words, got, c.want)
		}
	}
}
