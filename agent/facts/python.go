package facts

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"rcd/model"
)

// Pythons returns the source of the labels such as python3.12. path returns the PATH of jobs.
func Pythons(path func() string) Source {
	return Source{Name: "Python", Every: time.Minute, Timeout: 10 * time.Second, Detect: func(context.Context) (Labels, error) {
		labels := map[string]string{}
		name := regexp.MustCompile(`^python(3\.\d+)$`)
		for _, dir := range filepath.SplitList(path()) {
			programs, _ := filepath.Glob(filepath.Join(dir, "python3.*")) // a directory that cannot be read has none
			for _, program := range programs {
				if m := name.FindStringSubmatch(filepath.Base(program)); m != nil && isInterpreter(program) {
					labels[model.PythonLabelPrefix+m[1]] = "true"
				}
			}
		}
		return Labels{"": labels}, nil
	}}
}

// isInterpreter tells an installed Python from a launcher such as pyenv's, which exists even if it
// cannot start that version. It looks for the standard library, because the agent may be root and
// must not run a program that another user can replace.
func isInterpreter(program string) bool {
	resolved, err := filepath.EvalSymlinks(program)
	if err != nil {
		return false
	}
	for _, lib := range []string{"../../lib", "../../lib64"} {
		if _, err := os.Stat(filepath.Join(resolved, lib, filepath.Base(program), "os.py")); err == nil {
			return true
		}
	}
	return false
}
