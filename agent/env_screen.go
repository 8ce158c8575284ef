package agent

import (
	"cmp"

	"rcd/model"
	"rcd/wire"
)

// hasKeyboard reports whether a job gets a terminal whose output is stored.
func hasKeyboard(start *wire.StartJob) bool { return start.Screen != "" && start.CanUseScreen() }

// screenEnvironment returns the variables for that terminal, if the job gets it.
func screenEnvironment(start *wire.StartJob) map[string]string {
	if !hasKeyboard(start) {
		return nil
	}
	size, term := start.Screen.Parts()
	// A pager would wait for a person who may have left.
	return map[string]string{model.TTYSizeEnv: size, "TERM": cmp.Or(term, defaultTerm), "PAGER": "cat", model.InteractiveEnv: "1"}
}
