package slurm

import (
	"strings"
	"testing"
)

func TestHugeScriptsGetAShortAnswer(t *testing.T) {
	for _, c := range []struct{ directives, want string }{
		{strings.Repeat("#SBATCH --no-such-x\n", 190_000), "stopped after 20 errors"},
		{"#SBATCH -" + strings.Repeat("H", 100_000), "stopped after 20 errors"},
		{"#SBATCH --" + strings.Repeat("x", 1<<20), "unknown option"},
		{strings.Repeat("#SBATCH --results=a\n", 190_000), "more than 500 options"},
		{strings.Repeat(" #SBATCH\n", 1000), "indented #SBATCH (more lines)"},
		{"#SBATCH --array=" + strings.Repeat("1-999,", 100_000) + "1", "an array can have at most"},
	} {
		if _, stderr, _ := testOnly(t, "#!/bin/sh\n"+c.directives+"\ntrue\n", nil); !strings.Contains(stderr, c.want) || len(stderr) > 4096 {
			t.Errorf("%.30q: %d bytes of messages, %.300q; want %q", c.directives, len(stderr), stderr, c.want)
		}
	}
	for _, list := range []string{"a[" + strings.Repeat("0", 100_000) + "1-9999]", "a[1-9999]" + strings.Repeat("[1]", 100_000)} {
		if _, err := expandHosts(list); err == nil || len(err.Error()) > 400 {
			t.Errorf("%.30q: %.400v; want a short error", list, err)
		}
	}
}
