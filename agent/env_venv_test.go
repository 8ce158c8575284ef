package agent

import (
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestOnlyCommandsThatMayUseTheHostsPythonGetAWarning(t *testing.T) {
	for line, want := range map[string]bool{
		"python3 train.py": true, "sh train.sh": true, "./train.sh": true, "./train": true, "tools/train.py": true,
		"torchrun train.py": true, "cd exp && env A=1 timeout 1h python train.py": true,
		"nvidia-smi": false, "bash": false, "echo python": false, "/opt/venv/bin/python train.py": false,
		"sh with-venv.sh python train.py": false, "uv run python train.py": false,
		". /opt/venv/bin/activate; python train.py": false, "conda activate x && python train.py": false,
	} {
		if got := pythonOf([]string{"bash", "-c", line}); (got != "") != want {
			t.Errorf("%s: got %q, want a warning: %v", line, got, want)
		}
	}
	if got := pythonOf(model.ShellCommand); got != "" {
		t.Errorf("the shell of --tty: got %q, want no warning", got)
	}
}

func TestTheWarningAdvisesASetupOnlyToAJobWithoutOne(t *testing.T) {
	var ordered wire.StartJob
	ordered.Command, ordered.ClientVenv = []string{"python", "train.py"}, "/venv"
	if got := venvWarnings(ordered, wire.StartJob{}); len(got) != 1 || !strings.Contains(got[0], "--setup") {
		t.Errorf("got %q, want a warning that names --setup", got)
	}
	ordered.Setup = "pip install -e ."
	if got := venvWarnings(ordered, wire.StartJob{}); got != nil {
		t.Errorf("got %q with a set-up, want no warning", got)
	}
}
