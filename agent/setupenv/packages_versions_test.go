package setupenv

import (
	"regexp"
	"strings"
	"testing"
)

// The host has Python 3.11, and installs version 2 of numpy and six unless it is told otherwise.
func TestAnotherVersionFailsTheBuildUntilItsAdviceIsPasted(t *testing.T) {
	const same, other = "runtime python==3.11\n", "runtime python==3.15\n"
	const both, byPython = "pip install numpy six", ", because it has Python 3.11 instead of your 3.15"
	for name, c := range map[string]struct{ setup, list, cause string }{
		"lock file":        {both, "check numpy==1 fixed\ncheck six==1\n" + same, "numpy==1 (the job has 2), six==1 (the job has 2), because setup"},
		"accepted earlier": {both + "\n# accept: six==3", "check six==1\n", "six==1 (the job has 2)"},
		"own build":        {record("six.dist-info", "six", "1+lab1"), "check six==1+lab2\nown six==1+lab2\n", "six==1+lab2 (the job has 1+lab1)"},
		"Python":           {both, "check numpy==3\n" + other, "numpy==3 (the job has 2)" + byPython},
		"uv run":           {both, "check numpy==3 exempt\n" + other, byPython},
		"not Python":       {both, "check six==1 fixed\n" + other, "six==1 (the job has 2), because setup"},
		"no lock file":     {both, "install numpy==3\ninstall six==3\nkeep numpy\nkeep six\n" + other, "numpy==3" + byPython},
		"own index":        {both, "keep numpy==3\nkeep six==3 python>=3.12\n" + other, "numpy==3" + byPython},
		"missing Python":   {both + "\n# python: 3.15", "check numpy==3\n" + other, "because this host lacks Python 3.15 and uses 3.11"},
		"edit":             {both, "edited six " + sumOf([]byte("edit\n")) + ` "six.py"`, "your edit in six,"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPythonHost(t)
			var env []string
			if strings.Contains(c.setup, "# python") {
				env = []string{"FAKE_VENV_ERROR=No interpreter found"}
			}
			out, err := h.command(Plan{Text: c.setup}, withList(c.list), "echo started", env...).CombinedOutput()
			advice := regexp.MustCompile(`(?m)^rc:   .*setup: (#.*)`).FindSubmatch(out)
			if err == nil || advice == nil || !strings.Contains(string(out), c.cause) || strings.Contains(string(out), "started") {
				t.Fatalf("got %v, want a failure with %q and advice:\n%s", err, c.cause, out)
			}
			h.want(h.command(Plan{Text: c.setup + "\n" + string(advice[1])}, withList(c.list), "echo started", env...), "started\n", "built")
		})
	}
}

func TestEqualAndExemptPackagesRun(t *testing.T) {
	edited := "edited six " + sumOf([]byte("edit\n")) + ` "six.py"`
	for name, c := range map[string]struct{ setup, list string }{
		"another Python":    {"pip install six", "check six==2\ncheck numpy==1\nruntime python==3.15"},
		"pin":               {"pip install six==1", "check six==2 exempt fixed\nruntime python==3.15"},
		"accelerator build": {record("torch.dist-info", "torch", "2+cu128"), "check torch==2"},
		"same edit":         {`pip install six; echo edit >"$RC_ENV/` + fakeSite + `/six.py"`, edited},
		"unused edit":       {"pip install numpy", edited},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPythonHost(t)
			h.want(h.command(Plan{Text: c.setup}, withList(c.list), "echo started"), "started\n", "built")
		})
	}
}

func TestACloneNeverKeepsARevertedEdit(t *testing.T) {
	h := newPythonHost(t)
	const file = `"$RC_ENV/` + fakeSite + `/six.py"`
	list := "keep six==2\nedited six " + sumOf([]byte("edit\n")) + ` "six.py"`
	h.want(h.command(Plan{Text: "pip install six; echo edit >" + file, Project: "p"}, withList(list), "cat "+file), "edit\n", "built")
	h.want(h.command(Plan{Text: "pip install six", Project: "p"}, withList("keep six==2"), "cat "+file+" 2>&- || :"), "", "built")
}
