package agent

import (
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/jobenv/script"
	"rcd/wire"
)

// venvWarnings returns a line for a job that runs the host's Python although its client has an active environment,
// because the host does not run jobs as their submitter. prepared is the order after prepareEnvironment.
func venvWarnings(ordered, prepared wire.StartJob) []string {
	if ordered.ClientVenv == "" || prepared.ClientVenv != "" || ordered.Setup != "" {
		return nil
	}
	if _, ownPath := ordered.Env["PATH"]; ownPath || prepared.Image != "" || prepared.Hold != 0 {
		return nil
	}
	uses := pythonOf(ordered.Command)
	if uses == "" {
		return nil
	}
	if slices.Contains(filepath.SplitList(prepared.Env["PATH"]), filepath.Join(ordered.ClientVenv, "bin")) {
		return nil // the agent was started in it
	}
	return []string{`this host does not use your active Python environment; the job uses ` + uses + `; to install your packages there, run rc init, or use --sync with --setup`}
}

// pythonTools are common programs of a Python environment, besides Python.
var pythonTools = []string{"pip", "pip3", "ipython", "jupyter", "pytest", "torchrun", "accelerate", "deepspeed", "vllm"}

func isPython(program string) bool {
	interpreterInPath := strings.HasPrefix(program, "python") && !strings.Contains(program, "/")
	return interpreterInPath || slices.Contains(pythonTools, program)
}

// pythonOf returns which Python a command uses, for the warning. It returns "" if the command needs
// none, or brings its own environment.
func pythonOf(command []string) string {
	for _, call := range script.Calls(command) {
		next := ""
		if len(call.Args) > 0 {
			next = call.Args[0]
		}
		switch {
		case filepath.Base(call.File) == "activate", next == "activate":
			return ""
		case isPython(call.File), filepath.Ext(call.File) == ".py":
			return "the host's Python"
		case isPython(next): // a wrapper, which may activate an environment
		case call.File == script.Stdin: // also an interactive shell
		case call.ByShell, call.File == "make", filepath.Ext(call.File) == ".sh", filepath.Dir(call.File) == "." && strings.HasPrefix(call.File, "./"):
			return "the host's Python, unless it activates another"
		}
	}
	return ""
}
