package shim

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/container"
	"rcd/agent/proc"
	"rcd/internal/jobenv/jaxalloc"
	"rcd/internal/jobenv/torchalloc"
)

// This file handles jobs that run on a part of a GPU.

// hurry sends SIGKILL to the job immediately, because it holds memory that its neighbors need. The
// sweep may be waiting in a grace period. It continues, and reports any process that survives.
func (r *running) hurry() {
	if r.hurried {
		return
	}
	r.hurried = true
	c, job := r.order.Spec.Container, r.job
	if c == nil {
		target := proc.Target{Root: job, Above: r.self, Marks: r.order.marks(), Cgroup: r.process.Cgroup}
		r.hurrying.Go(func() { _, _ = proc.KillTree(context.Background(), target, 0) })
		return
	}
	// The engine's client must survive to deliver the last output. An engine can be slow, so the
	// container's processes are killed directly where that is possible.
	first := r.containerPID
	r.hurrying.Go(func() {
		members, _ := r.members(job)
		if i := slices.IndexFunc(members, func(p proc.Process) bool { return p.PID == first }); i >= 0 && c.Inside == "" {
			if proc.Signal(members[i].ID, unix.SIGKILL) == nil {
				return // the kernel kills the rest of its PID namespace
			}
		}
		_ = c.Signal(context.Background(), int(unix.SIGKILL)) // fails if the sweep was faster
	})
}

// followHostForPyTorch returns the variable that an older PyTorch on the host requires, as NAME=VALUE.
// program is the path of the job's executable. A job with --setup gets that variable when its
// environment is activated.
func (f *finder) followHostForPyTorch(program string) []string {
	moved := f.Env[torchalloc.MovedEnv]
	if torchalloc.MovedName(moved) == "" || f.Container != nil || f.Environment != nil {
		return nil
	}
	f.waitFor("a directory in PATH")
	dirs := slices.Concat([]string{filepath.Dir(program), f.Cwd + "/.venv/bin"}, filepath.SplitList(f.path()), []string{f.Env["HOME"] + "/.local/bin"})
	// The job's script may activate another PyTorch, so the older variable never gets the cap here.
	if version := torchalloc.Installed(dirs...); version == "" || torchalloc.SupportsCap(version) {
		return nil
	}
	return []string{moved}
}

// followImageForPyTorch sets the job's older variable again if the image declares its version of PyTorch,
// as those of PyTorch and NVIDIA do. It also does so if the image's own value would take its place.
func followImageForPyTorch(env map[string]string, image container.Image) {
	inImage := map[string]string{}
	for _, entry := range image.Env {
		name, value, _ := strings.Cut(entry, "=")
		inImage[name] = value
	}
	name, version := torchalloc.MovedName(env[torchalloc.MovedEnv]), inImage["PYTORCH_VERSION"]
	if name != "" && (version != "" || inImage[name] != "") {
		env[name] = torchalloc.MovedValue(env[torchalloc.MovedEnv], env[torchalloc.Env], version)
	}
}

// followScriptsForJAX gives JAX's cap the name that the job's scripts use.
func (f *finder) followScriptsForJAX() {
	jaxalloc.FollowScripts(f.Env, f.Command, f.Cwd, func(name string) string {
		f.waitFor("a script of the job")
		source, _ := f.volumeSource(f.inDirectory(name))
		return source
	})
}

// followImageForJAX gives JAX's cap the name that the image uses.
func followImageForJAX(env map[string]string, image container.Image) {
	if slices.ContainsFunc(image.Env, func(entry string) bool { return strings.HasPrefix(entry, jaxalloc.Env+"=") }) {
		jaxalloc.Rename(env)
	}
}
