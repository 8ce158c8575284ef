package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/jepsen/history"
	"rcd/model"
)

// newVolumesEvery is the number of rounds between new projects, so that uploads also meet faults.
const newVolumesEvery = 6

// volumeHosts take turns storing new volumes. The first has the disk that a fault can fill.
var volumeHosts = []string{"box", "host2", "host3"}

// volumeProject is a local project directory and its record, which changes only inside load.record.
type volumeProject struct {
	*history.VolumeProject
	dir string
}

// sample returns the contents of data/sample. They differ between projects, to expose a wrong mount.
func (p volumeProject) sample() string { return filepath.Base(p.dir) + "\n" }

// skips reports whether a run has no clients for a task. Volumes require separate host file systems,
// or else they would be created in the tester's own home directory. No defect scenario needs them,
// or the parts of a GPU.
func (l *load) skips(t task, o options) bool {
	if t.name == "part" {
		return l.divided == nil
	}
	return t.name == "volume" && (o.Scenario != nil || !l.c.Separate())
}

// volume runs a job in a new project with volumes, or returns to an earlier one.
func (l *load) volume(u *user) bool {
	var p volumeProject
	var err error
	if len(u.volumes) == 0 || u.round%newVolumesEvery == 0 {
		p, err = l.addVolumes(u)
	} else {
		p = u.volumes[u.rand.IntN(len(u.volumes))]
	}
	if err == nil {
		err = l.runWithVolumes(u, p)
	}
	if err != nil {
		l.unlessEnded("volume job "+u.mark(), err)
	}
	return err == nil
}

// addVolumes creates a project with a data volume and an output volume.
func (l *load) addVolumes(u *user) (volumeProject, error) {
	p := volumeProject{
		VolumeProject: &history.VolumeProject{Host: volumeHosts[len(u.volumes)%len(volumeHosts)], Seed: map[string]string{}},
		dir:           filepath.Join(l.c.Dir, "volumes-"+u.mark()),
	}
	mirror := (u.number+len(u.volumes))%2 == 0
	for name, text := range map[string]string{
		".rc.yaml":           fmt.Sprintf("defaults:\n  sync: .\n  mirror: %t\n", mirror),
		"data/sample":        p.sample(),
		"data/shards/large":  strings.Repeat(p.sample(), largeFile/len(p.sample())),
		"out/initial":        p.sample(),
		history.LatestOutput: p.sample(),
	} {
		path := filepath.Join(p.dir, name)
		if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			return p, err
		}
	}
	for _, v := range []struct{ name, mode string }{{"data", "--ro"}, {"out", "--outputs"}} {
		if err := p.addChecksums(p.Seed, v.name); err != nil {
			return p, err
		}
		if err := l.retryVolumeCommand(p, "volume", "add", v.name, v.mode, "--on", p.Host); err != nil {
			return p, err
		}
		// Without a local copy, the files can only come from the volume.
		if err := os.RemoveAll(filepath.Join(p.dir, v.name)); err != nil {
			return p, err
		}
	}
	u.volumes = append(u.volumes, p)
	l.record(func(h *history.History) { h.Volumes = append(h.Volumes, p.VolumeProject) })
	return p, nil
}

// runWithVolumes runs a job, and fetches its outputs if it succeeds. The job requests any GPU, so
// only its volumes determine the host.
func (l *load) runWithVolumes(u *user, p volumeProject) error {
	s := history.Submit{Client: u.number, Mark: u.mark(), Kind: "volume", Call: l.now()}
	flags := []string{"run", "--detach", "--gpus", "1", "--request-id", client.NewRequestID(), "--env", "SUMS=1", "--env", "VOLUMES=1", "--"}
	id, err := l.submitWithRC(s, p.dir, slices.Concat(flags, l.command(u, 1, 0)))
	if err != nil {
		return err
	}
	v := history.VolumeJob{ID: id, Mark: s.Mark, Call: s.Call, Sum: checksum([]byte(p.sample() + s.Mark + "\n"))}
	defer l.record(func(*history.History) { p.Jobs = append(p.Jobs, v) })
	if !l.ended(u, id) {
		return fmt.Errorf("%s did not end", id)
	}
	_, err = os.Stat(filepath.Join(l.locks, id+".wrote"))
	v.Wrote = err == nil
	v.End = l.now()

	var succeeded bool
	err = l.persist(func() error {
		j, err := u.api.Job(l.ctx, id)
		succeeded = err == nil && j.State == model.JobSucceeded.String()
		return err
	})
	if !succeeded {
		return err // the history checks whether a fault explains the job's failure
	}
	v.Fetched, err = l.fetchVolume(p, id)
	return err
}

// fetchVolume updates the local copy of the output volume, and returns its checksums.
func (l *load) fetchVolume(p volumeProject, id string) (map[string]string, error) {
	if !l.tryVolumeCommand(p, "fetch", id) {
		// A full disk can evict the job's directory, but the volume must remain available by name.
		if err := l.retryVolumeCommand(p, "fetch", id, "out"); err != nil {
			return nil, err
		}
	}
	sums := map[string]string{}
	err := p.addChecksums(sums, "out")
	if errors.Is(err, fs.ErrNotExist) {
		return sums, nil // the history reports the missing files
	}
	return sums, err
}

// tryVolumeCommand runs rc in a project and reports whether it succeeded. It records a failure.
func (l *load) tryVolumeCommand(p volumeProject, args ...string) bool {
	began := l.now()
	cmd := exec.CommandContext(l.ctx, l.rc, args...)
	cmd.Dir, cmd.Env = p.dir, l.env
	output, err := cmd.CombinedOutput()
	if err != nil && l.ctx.Err() == nil {
		failure := history.Step{From: began, To: l.now(), Text: fmt.Sprintf("rc %s: %v: %s", strings.Join(args, " "), err, bytes.TrimSpace(output))}
		l.record(func(h *history.History) { h.VolumeFailures = append(h.VolumeFailures, failure) })
	}
	return err == nil
}

// retryVolumeCommand repeats a command until it succeeds or the run is canceled.
func (l *load) retryVolumeCommand(p volumeProject, args ...string) error {
	for l.ctx.Err() == nil && !l.tryVolumeCommand(p, args...) {
		l.pause(time.Second)
	}
	return l.ctx.Err()
}

// addChecksums adds the files in a subdirectory to sums, under the paths that jobs record.
func (p volumeProject) addChecksums(sums map[string]string, subdir string) error {
	root := os.DirFS(p.dir)
	return fs.WalkDir(root, subdir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(root, path)
		sums["./"+path] = checksum(data)
		return err
	})
}

func checksum(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }
