package shim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"rcd/agent/container"
	"rcd/agent/proc"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// A job with a command starts in a directory of the host, but many images expect their own. This file
// explains a failure that has this cause, or that a directory of the host has caused by hiding one of the image.

const (
	// adviceTimeout limits how long the search for the cause keeps the devices of a failed job.
	adviceTimeout = 10 * time.Second
	// mostSuspects limits the files that are searched in the image. Each needs a request to the engine.
	mostSuspects = 6
)

// directoryAdvice returns what to do if a job has failed because it has not started in the directory of its
// image, or "". Its container must have been removed.
func (s *supervisor) directoryAdvice() string {
	in, spec := s.setting, s.order.Spec
	if in == nil || in.image.Dir == "" {
		return ""
	}
	if in.inImage && in.dir == in.image.Dir {
		return ""
	}
	own := in.image.Dir
	if hiding := in.hiding(own); hiding != "" && (hiding != path.Clean(in.dir) || hiding == spec.Home) {
		return "" // another working directory would not reveal it
	}
	words, whole := spec.commandInImage()
	if !whole {
		words = in.image.Command(words)
	}
	files, usesOwn := suspects(words, own, path.Clean(in.dir) == own)
	if len(files) == 0 && !usesOwn {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), adviceTimeout)
	defer cancel()
	files, option, err := in.onHost(ctx, spec, files)
	if err != nil {
		return ""
	}
	c := *spec.Container
	c.Engine.Env = append(s.order.marks(), c.Engine.Env...)
	switch file := in.onlyInOwnDir(ctx, c, files); {
	case file != "" && path.Clean(in.dir) == own:
		return fmt.Sprintf("%s is in the image's %s, but the job started in the host's %[2]s; to start in the image's directory, use %s", file, own, option)
	case file != "":
		return fmt.Sprintf("%s is in the image's %s, but the job started in %s; to start in the image's directory, use %s", file, own, in.dir, option)
	case usesOwn && spec.Cwd == "":
		return fmt.Sprintf("the job started in %s, not in %s as with docker run; if it needs files from that directory, use %s", in.dir, own, option)
	}
	return ""
}

// hiddenAdvice returns what to do if a job has failed because a directory of the host hides a program of its
// image, or "". Its container must have been removed.
func (s *supervisor) hiddenAdvice(r Result) string {
	in, spec := s.setting, s.order.Spec
	if in == nil {
		return ""
	}
	words, whole := spec.commandInImage()
	if !whole {
		words = in.image.Command(words)
	}
	missing := r.commandNotFound()
	files := in.hiddenPrograms(words, cmp.Or(spec.Env["PATH"], in.image.Path), missing)
	if len(files) == 0 {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), adviceTimeout)
	defer cancel()
	err := proc.Respond("a directory of the job", adviceTimeout, ctx.Done(), func() error {
		return spec.User.Do(func() error {
			files = slices.DeleteFunc(files, func(file string) bool { _, err := os.Lstat(file); return !errors.Is(err, fs.ErrNotExist) })
			return nil
		})
	})
	if err != nil || len(files) == 0 {
		return ""
	}
	c := *spec.Container
	c.Engine.Env = append(s.order.marks(), c.Engine.Env...)
	found, err := c.Has(ctx, in.image, files...)
	if err != nil {
		_ = c.Remove(context.Background()) // it has never run, so the devices are free in any case
		return ""
	}
	i := slices.Index(found, true)
	if i < 0 {
		return ""
	}
	file := files[i]
	if spec.Env["PATH"] != "" && !strings.Contains(strings.Join(words, " "), file) {
		file = "a part of the job's PATH" // the owner's groups can read the output, but not the variables
	}
	if dir := in.hiding(files[i]); dir != spec.Home {
		return fmt.Sprintf("the image has %s, but the host's directory %s hides it; use another --mount or --cwd", file, dir)
	}
	return fmt.Sprintf("the image has %s, but the home directory %s of the host hides it; install it elsewhere in the image, such as in /opt, or use a host on which jobs have another home directory", file, spec.Home)
}

// pathAdvice returns what to do if a container with the submitter's PATH has not found a program, or "".
func (s Spec) pathAdvice(r Result) string {
	missing := r.commandNotFound()
	if _, own := s.Env["PATH"]; !own || !missing || s.Container == nil {
		return ""
	}
	return "a program was not found, and the job has replaced the image's PATH, as with --env PATH; add the image's directories to that value, or omit it"
}

// hiddenPrograms returns the paths below directories of the host at which the image may have the program of a
// command. search is its PATH. missing: a program was not found, which may also be one that the command runs.
func (s *setting) hiddenPrograms(command []string, search string, missing bool) (files []string) {
	if len(command) == 0 {
		return nil
	}
	dirs := strings.Split(search, ":")
	if path.IsAbs(command[0]) {
		files = append(files, command[0])
	} else if !strings.Contains(command[0], "/") {
		for _, dir := range dirs {
			files = append(files, path.Join(dir, command[0]))
		}
	}
	if missing {
		files = slices.Concat(files, dirs, strings.Fields(strings.Join(command[1:], " ")))
	}
	files = slices.DeleteFunc(files, func(file string) bool { return !path.IsAbs(file) || s.hiding(file) == "" })
	return files[:min(len(files), mostSuspects)]
}

// onHost returns those of the files that a working directory of the host does not have, and the option with
// which the job would start in the directory of its image.
func (s *setting) onHost(ctx context.Context, spec Spec, files []string) (missing []string, option string, err error) {
	f, cwd := finder{Spec: spec, fork: syscall.ForkExec}, s.image.Dir
	files = slices.Clone(files)
	err = proc.Respond("a directory of the job", adviceTimeout, ctx.Done(), func() error {
		return f.User.Do(func() error {
			files = slices.DeleteFunc(files, func(file string) bool {
				_, err := os.Lstat(path.Join(s.dir, file))
				return s.hiding(s.dir) != "" && !errors.Is(err, fs.ErrNotExist)
			})
			if f.enter(cwd) == nil {
				cwd = model.ImageDirPrefix + cwd
			}
			return nil
		})
	})
	if err != nil {
		return nil, "", err
	}
	return files, "--cwd " + textfmt.ShellWord(cwd), nil
}

// onlyInOwnDir returns the first of the files that is in the directory which the image names, or "". If the
// job has started in another directory of the image, that must not have the file.
func (s *setting) onlyInOwnDir(ctx context.Context, c container.Container, files []string) string {
	if len(files) == 0 {
		return ""
	}
	dirs := []string{s.image.Dir}
	if s.hiding(s.dir) == "" {
		dirs = append(dirs, s.dir)
	}
	var paths []string
	for _, file := range files {
		for _, dir := range dirs {
			paths = append(paths, path.Join(dir, file))
		}
	}
	found, err := c.Has(ctx, s.image, paths...)
	if err != nil {
		_ = c.Remove(context.Background()) // it has never run, so the devices are free in any case
		return ""
	}
	for i, file := range files {
		if in := found[i*len(dirs):][:len(dirs)]; in[0] && !slices.Contains(in[1:], true) {
			return file
		}
	}
	return ""
}

// projectFiles are the files that programs read from their working directory without an argument.
var projectFiles = map[string]string{"make": "Makefile", "npm": "package.json", "yarn": "package.json", "poetry": "pyproject.toml", "uv": "pyproject.toml"}

// suspects returns the relative paths that a command line seems to need, also in a line for a shell. usesOwn:
// it names an absolute path in the directory own. If that directory is hidden, these paths are suspects, too.
func suspects(command []string, own string, hidden bool) (files []string, usesOwn bool) {
	words := strings.FieldsFunc(strings.Join(command, " "), func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`;&|<>()'"=`, r) })
	for i, word := range words {
		module, _, isApp := strings.Cut(word, ":") // main:app of uvicorn and gunicorn
		switch {
		case path.IsAbs(word):
			if !inDir(word, own) {
				continue
			}
			usesOwn = true
			if hidden {
				files = append(files, "."+strings.TrimPrefix(path.Clean(word), own))
			}
		case projectFiles[word] != "":
			files = append(files, projectFiles[word])
		case i == 0 && !strings.Contains(word, "/"): // it is found in PATH
		case strings.HasPrefix(word, "-") || strings.Contains(word, "://") || !strings.ContainsFunc(word, unicode.IsLetter):
		case isApp, i > 0 && words[i-1] == "-m":
			if top, _, _ := strings.Cut(module, "."); top != "" {
				files = append(files, top+".py", top)
			}
		case strings.ContainsAny(word, "./"):
			files = append(files, word)
		}
	}
	return files[:min(len(files), mostSuspects)], usesOwn
}

// commandNotFound reports whether the job's program, or a command that it ran, was not found.
func (r Result) commandNotFound() bool {
	return r.ProgramMissing || (r.ExitCode != nil && *r.ExitCode == notFound)
}
