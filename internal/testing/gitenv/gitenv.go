// Package gitenv isolates tests from the git settings of the person who runs them.
package gitenv

import (
	"os"
	"strings"
)

// Isolate makes git, in all child processes, ignore the user's and the system's configuration, ignore
// rules and attributes. It also removes variables such as GIT_DIR, which git sets for hooks, and which
// would make a test commit to the user's repository. Call it in TestMain.
func Isolate() {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "GIT_") {
			_ = os.Unsetenv(name) // fails only for an invalid name, as does Setenv
		}
	}
	_ = os.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	_ = os.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	_ = os.Setenv("GIT_ATTR_NOSYSTEM", "1")
	_ = os.Setenv("XDG_CONFIG_HOME", os.DevNull) // git/ignore and git/attributes
}
