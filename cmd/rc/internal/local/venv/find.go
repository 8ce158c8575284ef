package venv

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
)

const configFile = "pyvenv.cfg"

// usualNames are the names of a project's own environment, best first. VS Code creates .conda.
var usualNames = []string{".venv", "venv", "env", ".env", ".conda"}

// projectMarkers are the files that make a directory a project.
var projectMarkers = []string{".git", ".rc.yaml", "pyproject.toml", "setup.py", "requirements.txt", "environment.yml", "environment.yaml"}

// Is reports whether dir is a virtual environment, or a conda environment with Python. Conda's base
// environment does not count, because conda activates it in every shell.
func Is(dir string) bool {
	if IsConda(dir) {
		return PythonVersion(dir) != "" && !isBase(dir)
	}
	return dir != "" && isRegular(filepath.Join(dir, configFile))
}

// isBase reports whether a conda environment is the root of a conda or mamba installation.
func isBase(dir string) bool {
	isNamedBase := os.Getenv("CONDA_DEFAULT_ENV") == "base" && Same(dir, os.Getenv("CONDA_PREFIX"))
	if isNamedBase || Same(dir, os.Getenv("MAMBA_ROOT_PREFIX")) {
		return true
	}
	// One installation names another's root by its path. Only a root has the package cache, unless
	// conda itself was installed in a named environment.
	return localpath.Exists(filepath.Join(dir, "pkgs")) && filepath.Base(filepath.Dir(dir)) != "envs"
}

// Same reports whether two paths are the same existing directory.
func Same(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

// OfProject returns the directory of a project's own environment, or "". dirs contains the project's
// directory, followed by its parents within the repository.
func OfProject(dirs []string) string {
	for _, dir := range dirs {
		for _, name := range usualNames {
			if env := filepath.Join(dir, name); Is(env) {
				return env
			}
		}
	}
	return ""
}

// Active returns the directory of the active environment, or "". It ignores an environment that
// belongs to another project. dirs is as for OfProject.
func Active(dirs []string) string {
	virtual, conda := ActiveVirtual(dirs), usable(os.Getenv("CONDA_PREFIX"), dirs)
	if virtual == "" {
		return conda
	}
	// If both are active, the one that was activated last comes first in PATH. On Windows, conda's
	// Python is at the top of its environment.
	for _, programs := range filepath.SplitList(os.Getenv("PATH")) {
		switch parent := filepath.Dir(filepath.Clean(programs)); {
		case conda == "" || Same(parent, virtual):
			return virtual
		case Same(parent, conda) || Same(programs, conda):
			return conda
		}
	}
	return virtual
}

// ActiveVirtual is like Active, but ignores conda.
func ActiveVirtual(dirs []string) string { return usable(os.Getenv("VIRTUAL_ENV"), dirs) }

// usable returns env if it is an environment that the project in dirs may use, and otherwise "".
func usable(env string, dirs []string) string {
	if env = filepath.Clean(env); !filepath.IsAbs(env) || !Is(env) {
		return ""
	}
	owner := ownerOf(env)
	if owner != "" && !slices.ContainsFunc(dirs, func(dir string) bool { return Same(dir, owner) }) {
		return ""
	}
	return env
}

// ownerOf returns the project that an environment belongs to, or "" for a shared one, such as
// ~/.virtualenvs/ml.
func ownerOf(env string) string {
	if project, _ := readSmall(filepath.Join(env, ".project")); project != "" { // from virtualenvwrapper or Pipenv
		return strings.TrimSpace(project)
	}
	parent := filepath.Dir(env)
	if project, isPixi := strings.CutSuffix(parent, filepath.FromSlash("/.pixi/envs")); isPixi {
		return project
	}
	home, _ := os.UserHomeDir() // after an error, home is "" and matches no directory
	if home != "" && localpath.Real(parent) == localpath.Real(home) {
		return ""
	}
	if slices.ContainsFunc(projectMarkers, func(name string) bool { return localpath.Exists(filepath.Join(parent, name)) }) {
		return parent
	}
	return ""
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}
