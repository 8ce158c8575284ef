package foreign

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWarningNamesTheFlagsForTheLinesOfSlurm(t *testing.T) {
	for script, want := range map[string]string{
		"\ufeff#SBATCH -N2\r\n#SBATCH\t--time 5\r\n": "use --hosts, --max-runtime instead",
		"#SBATCH --mem=4G\n#SBATCH -c 8":             "--mem",
		"#!/bin/sh\n#SBATCH --exclusive":             "use rc run flags instead",
		"##SBATCH -N2\n# SBATCH -N2\n":               "",
		"sbatch <<EOF\n#SBATCH -N2\nEOF\n":           "",
		"\x7fELF\x00\n#SBATCH -N2\n":                 "",
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "job.sh")
		if err := os.WriteFile(path, []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
		stdin, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, command := range [][]string{
			{"./job.sh", "1"}, {"/bin/bash", "-x", path}, {"bash"},
			{"bash", "job.sh", "-c", "lr.yaml"}, {"bash", "-euo", "pipefail", "job.sh"}, {"bash", "-lc", "./job.sh 1"}, {"env", "A=1", "./job.sh"},
		} {
			if got := BatchWarning(command, dir, stdin); !strings.Contains(got, want) || (want == "" && got != "") {
				t.Errorf("%q with %q: %q, want %q", command, script, got, want)
			}
		}
		if rest, err := io.ReadAll(stdin); err != nil || string(rest) != script {
			t.Errorf("the job would get %q as stdin, error %v", rest, err)
		}
		_ = stdin.Close()
		if got := BatchWarning([]string{"./absent.sh"}, dir, nil) + BatchWarning([]string{"sh"}, dir, nil); got != "" {
			t.Errorf("without a script: %q", got)
		}
	}
}
