package script

import (
	"os"
	"path"
	"strings"
)

var interpreters = map[string]string{
	".py": "python3", ".sh": "bash", ".bash": "bash", ".R": "Rscript", ".jl": "julia", ".pl": "perl", ".ipynb": "jupyter execute",
}

// StartAdvice explains how to run a command that failed to start because it is a script, or a file in the
// working directory dir rather than in PATH. For other commands, it returns "".
func StartAdvice(name, dir string) string {
	if interpreter := interpreters[path.Ext(name)]; interpreter != "" {
		return "run the script with its interpreter: " + interpreter + " " + name
	}
	if info, err := os.Stat(Join(dir, name)); err == nil && info.Mode().IsRegular() && !strings.Contains(name, "/") {
		return "to run the file in the working directory, use ./" + name
	}
	return ""
}
