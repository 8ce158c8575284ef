package venv

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/localpath"
	"rcd/cmd/rc/internal/realpath"
)

const configFile = "pyvenv.cfg"

// usualNames are the names of a project's own environment, best first.
var usualNames = []string{".venv", "venv", "env", ".env"}

// projectMarkers are the files that make a directory a project.
var projectMarkers = []string{".git", ".rc.yaml", "pyproject.toml", "setup.py", "requirements.txt"}

// Find returns the directory of a project's virtual environment, or "". dirs contains the project's
// directory, followed by its parents within the repository.
func Find(dirs []string) string {
	for _, dir := range dirs {
		for _, name := range usualNames {
			if env := filepath.Join(dir, name); isRegular(filepath.Join(env, configFile)) {
				return env
			}
		}
	}
	active := os.Getenv("VIRTUAL_ENV")
	if !filepath.IsAbs(active) || !isRegular(filepath.Join(active, configFile)) {
		return ""
	}
	owner := ownerOf(filepath.Clean(active))
	isOurs := func(dir string) bool { return realpath.Of(dir) == realpath.Of(owner) }
	if owner != "" && !slices.ContainsFunc(dirs, isOurs) {
		return ""
	}
	return active
}

// ownerOf returns the project that an environment belongs to, or "" for a shared one, such as
// ~/.virtualenvs/ml.
func ownerOf(env string) string {
	if project, _ := readSmall(filepath.Join(env, ".project")); project != "" { // from virtualenvwrapper or Pipenv
		return strings.TrimSpace(project)
	}
	parent := filepath.Dir(env)
	home, _ := os.UserHomeDir() // after an error, home is "" and matches no directory
	if home != "" && realpath.Of(parent) == realpath.Of(home) {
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
