package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rcd/client"
	"rcd/jepsen/history"
)

// largeFile is more than one object of a bundle.
const largeFile = 1<<20 + 1000

// sync submits a job with files, sometimes on two hosts, and edits them while it waits.
func (l *load) sync(u *user) bool { return l.submitProject(u, "sync") }

// setupText is the text of --setup. It is slow enough to meet faults, and its file exists only if it has finished.
const setupText = `cp lib/model.py "$RC_ENV/half"; sleep 0.5; mv "$RC_ENV/half" "$RC_ENV/built"`

// setup is sync with an environment, which must be built from the files of the submit.
func (l *load) setup(u *user) bool {
	return l.submitProject(u, history.KindSetup, "--setup", setupText, "--env", "PATH="+l.tools())
}

// tools returns a PATH for the jobs of setup. It has no Python, whose environments take seconds of CPU time.
func (l *load) tools() string { return filepath.Join(l.locks, "tools") }

// linkTools fills the directory of tools.
func (l *load) linkTools() error {
	err := os.Mkdir(l.tools(), 0o755)
	for _, name := range []string{"cp", "env", "find", "flock", "mkdir", "mv", "sh", "sha256sum", "sleep"} {
		program, missing := exec.LookPath(name)
		err = cmp.Or(err, missing, os.Symlink(program, filepath.Join(l.tools(), name)))
	}
	return err
}

func (l *load) submitProject(u *user, kind string, flags ...string) bool {
	dir := filepath.Join(l.c.Dir, fmt.Sprintf("project-%d", u.number))
	sums, err := writeProject(dir, u.round)
	if err == nil && kind == history.KindMirror {
		err = addOutputs(dir, sums)
	}
	if err != nil {
		l.problem(err.Error())
		return false
	}
	args := slices.Concat([]string{"run", "--detach", "--sync", dir, "--gpus", "1", "--hosts", strconv.Itoa(1 + u.rand.IntN(4)/3),
		"--request-id", client.NewRequestID(), "--env", "SUMS=1"}, flags, []string{"--"}, l.command(u, 1, 0))
	if kind == history.KindSetup || kind == history.KindMirror {
		sums["built"] = sums["./lib/model.py"]
	}
	s := history.Submit{Client: u.number, Mark: u.mark(), Kind: kind, Call: l.now(), Files: sums}
	id, err := l.submitWithRC(s, "", args)
	if err == nil {
		_, err = writeProject(dir, u.round+1)
	}
	if err != nil {
		l.unlessEnded("submit of "+s.Mark, err)
		return false
	}
	if ended := l.ended(u, id); !ended || kind != history.KindMirror {
		return ended
	}
	if err = l.fetchOutput(u, dir, id); err != nil {
		l.problem(err.Error())
	}
	return err == nil
}

// submitWithRC runs rc in dir until a controller responds, and records the submission. The arguments
// must include --detach and --request-id.
func (l *load) submitWithRC(s history.Submit, dir string, args []string) (id string, err error) {
	err = l.persist(func() error {
		cmd, stderr := exec.CommandContext(l.ctx, l.rc, args...), new(bytes.Buffer)
		cmd.Dir, cmd.Env, cmd.Stderr = dir, l.env, stderr
		out, err := cmd.Output()
		switch {
		case cmd.ProcessState.ExitCode() == history.Unreachable:
			return client.ErrUnreachable
		case err != nil:
			return fmt.Errorf("%w: %s", err, stderr)
		}
		id = strings.TrimSpace(string(out))
		s.IDs, s.Return, s.Message = []string{id}, l.now(), stderr.String()
		return nil
	})
	l.record(func(h *history.History) { h.Submits = append(h.Submits, s) })
	return id, err
}

// writeProject changes the files in dir to those of a round, and returns their checksums by path. The files
// change at different rates and keep their sizes, and one exists only in some rounds.
func writeProject(dir string, round int) (map[string]string, error) {
	const optional = "./optional"
	version := func(every int) []byte { return fmt.Appendf(nil, "%09d\n", round/every) }
	files := map[string][]byte{
		"./train.sh":     version(1),
		"./lib/model.py": version(3),
		"./lib/empty":    nil,
		"./data/large":   bytes.Repeat(version(10), largeFile/len(version(10))),
	}
	if round%4 < 2 {
		files[optional] = version(4)
	} else if err := os.RemoveAll(filepath.Join(dir, optional)); err != nil {
		return nil, err
	}
	sums := map[string]string{}
	for name, text := range files {
		sums[name] = fmt.Sprintf("%x", sha256.Sum256(text))
		path := filepath.Join(dir, name)
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, text) {
			continue // rc then uses its index
		}
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o644)); err != nil {
			return nil, err
		}
	}
	return sums, nil
}

// foundFiles returns the checksums that a job has recorded, by path, or nil.
func (l *load) foundFiles(job string) map[string]string {
	text, err := os.ReadFile(filepath.Join(l.locks, job+".sums"))
	if err != nil {
		return nil // history.Check reports it if the job had files
	}
	sums := map[string]string{}
	for line := range strings.Lines(string(text)) {
		sum, path, _ := strings.Cut(strings.TrimSpace(line), "  ")
		sums[path] = sum
	}
	return sums
}
