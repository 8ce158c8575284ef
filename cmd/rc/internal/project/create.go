package project

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/python"
	"rcd/internal/disk/durable"
	"rcd/internal/files/worktree"
)

// ErrExists means that the project already has a file, which was not changed.
var ErrExists = errors.New("already exists and was not changed")

// Place is the directory in which rc init creates the file.
type Place struct {
	// IsProject: it is in a repository, or has code or a list of packages.
	IsProject bool
	// Home: it is the home directory or the root of the file system, which no job should get as a whole.
	Home bool
	// Left has the ignored paths, after Propose.
	Left []mirror.Left
	// Tree contains the files that a job would get, after Propose.
	Tree *worktree.Tree

	start, dir string // absolute, without links
	// extends is set by Propose if its text includes everything in the existing file.
	extends bool
}

// topFiles are the names that mark the top of a project, also inside a larger repository.
var topFiles = slices.Concat([]string{FileName}, misnamed, python.ProjectFiles())

// FindPlace returns the nearest top of a project from dir up to the root of its repository, or else that root.
func FindPlace(dir string) (*Place, error) {
	start, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	p := &Place{start: start, dir: start}
	for root := localpath.Repository(start); p.dir != root && p.first(topFiles) == ""; {
		p.dir = filepath.Dir(p.dir)
	}
	if localpath.IsHome(p.dir) { // such as a repository of dotfiles
		p.dir = start
	}
	p.Home = localpath.IsHome(p.dir)
	entries, _ := os.ReadDir(p.dir) // Propose reports the error
	p.IsProject = p.first(topFiles) != "" || localpath.Exists(filepath.Join(p.dir, ".git")) || slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return slices.Contains([]string{".py", ".ipynb", ".cu"}, filepath.Ext(e.Name())) || strings.HasPrefix(e.Name(), "requirements")
	})
	return p, nil
}

// first returns the first of the names that the directory has, or "".
func (p *Place) first(names []string) string {
	for _, name := range names {
		if localpath.Exists(filepath.Join(p.dir, name)) {
			return name
		}
	}
	return ""
}

// Name returns the path of the file, relative to the directory in which the search has begun.
func (p *Place) Name() string { return p.shown(FileName) }

func (p *Place) shown(name string) string {
	path, _ := localpath.Below(p.start, filepath.Join(p.dir, name))
	return path
}

// Propose returns the text of a file for the project. It considers only the files that a job would get.
func (p *Place) Propose(ctx context.Context) (string, error) {
	volumeKey, mountPoints := p.addedVolumes()
	tree, err := worktree.ListExcept(ctx, p.dir, nil, mountPoints)
	if err != nil {
		return "", err
	}
	var names []string
	for _, e := range tree.Entries {
		if !e.Mode.IsDir() {
			names = append(names, e.Path)
		}
	}
	setup, err := python.Propose(p.dir, names)
	if err != nil {
		return "", err
	}
	why := ""
	if setup.Sync != "." {
		volumeKey = "" // its paths are relative to the synced directory
		if tree, err = worktree.List(ctx, filepath.Join(p.dir, setup.Sync)); err != nil {
			return "", err
		}
		why = "  # A parent directory is synced because the project installs packages from it.\n"
	}
	p.extends = volumeKey != ""
	p.Tree = tree
	p.Left = mirror.LeftBehind(tree)
	return `# Default options for rc run in this project. See: rc help run
defaults:
  # Upload this directory with each job, excluding files that git ignores.
` + why + `  sync: ` + setup.Sync + `
  # Download the files that the job creates or changes.
  fetch: true
  # Run at the local path, with results from earlier jobs.
  mirror: true
  # Let jobs write to ../data and ~/data (kept on the host).
  mirror-home: true
  # Connect your terminal to the job, for colors, input() and breakpoint().
  interactive: true
` + valueIf(setup.LocalPackages, localPackagesKey) + `  # Install dependencies. Each host caches them until the requirements change.
` + setupKey(setup) + volumeKey, nil
}

const localPackagesKey = `  # Use the package versions of your local environment.
  local-packages: true
`

// setupKey returns the lines of the key setup.
func setupKey(p *python.Proposal) string {
	var text strings.Builder
	for _, note := range p.Notes {
		text.WriteString("  # " + note + "\n")
	}
	switch {
	case len(p.Commands) == 0:
		text.WriteString("  # Without setup, jobs use the packages installed on the host. For example:\n  # setup: uv pip install torch\n")
	case len(p.Commands) == 1 && p.Commands[0][0] != '#':
		text.WriteString("  setup: " + p.Commands[0] + "\n")
	default:
		text.WriteString("  setup: |\n    " + strings.Join(p.Commands, "\n    ") + "\n")
	}
	return text.String()
}

// addedVolumes returns the lines and paths of the volume key, if the project's file contains nothing
// else, as when rc volume add has created it.
func (p *Place) addedVolumes() (lines string, mountPoints []string) {
	if info, err := os.Lstat(filepath.Join(p.dir, FileName)); err != nil || !info.Mode().IsRegular() {
		return "", nil
	}
	file, err := OpenVolumeFile(p.dir, "")
	if err != nil {
		return "", nil
	}
	data, _, err := file.load()
	match := regexp.MustCompile(`^defaults:\n(  volume:\n(?:    - .*\n)+)$`).FindSubmatch(data)
	if err != nil || match == nil {
		return "", nil
	}
	for _, e := range file.Entries {
		if e.InProject() {
			mountPoints = append(mountPoints, e.Path)
		}
	}
	return string(match[1]), mountPoints
}

// Create writes the file. The error wraps ErrExists if there is one, also under one of the misnamed names,
// unless it only lists volumes.
func (p *Place) Create(text string) error {
	if p.extends {
		return durable.WriteFile(filepath.Join(p.dir, FileName), []byte(text), 0o644)
	}
	if name := p.first([]string{FileName}); name != "" {
		return fmt.Errorf("%s %w; copy the suggested settings that you need, or remove the file first", p.Name(), ErrExists)
	}
	if name := p.first(misnamed); name != "" {
		return fmt.Errorf("%s %w; to use it, rename it to %s", p.shown(name), ErrExists, FileName)
	}
	path := filepath.Join(p.dir, FileName)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	if err = errors.Join(err, file.Close()); err != nil {
		_ = os.Remove(path) // half a file would stop the next rc init
	}
	return err
}
