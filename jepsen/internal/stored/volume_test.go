package stored

import (
	"path/filepath"
	"slices"
	"strings"

	"rcd/agent"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// These directories are in the home directory of the account that runs jobs. In these tests, that
// is the site's directory.
const (
	managedVolumes = "rc-volumes"
	volumeRecords  = ".rc-volumes"
	existingVolume = "nfs-plots"
)

// volumeProject is a repository in ann's home directory, with three volumes. rc volume add has
// created the read-only volume "data" and the output volume "out". The output volume "plots" uses
// the existing directory existingVolume.
const volumeProject = mirrorProject("volumes")

// volumes describes the volumes of volumeProject, which exist from feature level 8 on.
type volumes struct {
	List    string `json:"list"` // output of rc volume list
	Dirs    mounts `json:"dirs"`
	Trained string `json:"trained"` // a job that wrote to both output volumes, and was fetched
	Queued  string `json:"queued"`  // a queued job that is in the Raft snapshot
	Member  string `json:"member"`  // a member of a queued array that is only in the Raft log
}

// mounts maps the mount points of a project to directories, relative to the site's directory.
type mounts map[string]string

// onHost returns where the host stores a path of the project.
func (m mounts) onHost(name string) string {
	mountPoint, rest, _ := strings.Cut(name, "/")
	return filepath.Join(m[mountPoint], rest)
}

// mountsOf waits until one of ann's jobs has succeeded, and returns its volumes.
func (s *site) mountsOf(id string) mounts {
	m := mounts{}
	for _, v := range s.waitForVolumes(id) {
		m[v.Path] = v.Dir
	}
	return m
}

// waitForVolumes waits until a job has succeeded, and returns its volumes. It uses ann's token,
// because only a job's owner can see them.
func (s *site) waitForVolumes(id string) model.Volumes {
	defer func(admin string) { s.token = admin }(s.token)
	s.token = s.annsToken()
	return s.waitJob(id, "succeeded").Volumes
}

// volumeScript fails unless data/ is read-only. It increments the counter in out/step, as a
// training run resumes from a checkpoint.
const volumeScript = `set -e
if (echo changed > data/input) 2>/dev/null; then exit 9; fi
read input < data/input
n=0
[ ! -e out/step ] || read n < out/step
n=$((n + 1))
echo $n > out/step
echo "$input $n" > plots/loss
`

const readDataScript = `read input < data/input; echo $input`

// submitWithVolumes submits a job from volumeProject, and returns its ID. It passes --no-mirror,
// because a queued job with --mirror would later create its mount point under storedDir, outside
// the test's directory.
func (w *writer) submitWithVolumes(args ...string) string {
	return strings.TrimSpace(w.inProject(volumeProject, w.bin.RC, slices.Concat([]string{"run", "--detach", "--no-mirror"}, args)...))
}

// leaveVolumes adds volumeProject to the data that will be archived.
func (w *writer) leaveVolumes() {
	if !w.supports(command.LevelVolumes) {
		return
	}
	p := volumeProject
	w.write(p.path("train.sh"), volumeScript)
	w.write(p.path(".gitignore"), "data/\nout/\nplots/\n")
	w.write(p.path("data/input"), "samples\n")
	w.write(p.path("out/uploaded"), "initial\n")
	w.write(p.path("out/edited"), "initial\n")
	w.write(existingVolume+"/earlier", "not from rc\n")
	w.initProject(p)
	for _, args := range [][]string{{"data", "--ro"}, {"out", "--outputs"}, {"plots", "--outputs", "--dir", existingVolume}} {
		w.inProject(p, w.bin.RC, slices.Concat([]string{"volume", "add", "--on", agentDir}, args)...)
	}
	v := &volumes{}
	v.Trained = w.submitWithVolumes("-d", "box:gpu0", "--", "sh", "train.sh")
	v.Dirs = w.mountsOf(v.Trained)
	w.inProject(p, w.bin.RC, "fetch", v.Trained)
	w.expectFile(p.path("out/step"), "1\n")
	w.expectFile(p.path("plots/loss"), "samples 1\n")
	v.List = w.inProject(p, w.bin.RC, "volume", "list", "-o", "json")
	v.Queued = w.submitWithVolumes("-d", "box:gpu2", "--", "sh", "-c", readDataScript)
	w.Volumes = v
}

// leaveVolumeArray queues an array with one member, which uses its own subdirectory of each output
// volume.
func (w *writer) leaveVolumeArray() {
	if w.Volumes == nil {
		return
	}
	array := w.submitWithVolumes("-d", "box:gpu2", "--each", "seed=4", "--", "sh", "-c", "echo {seed} > out/score")
	jobs := read[wire.JobList](w.site, allJobs).Jobs
	w.Volumes.Member = jobs[slices.IndexFunc(jobs, func(j wire.Job) bool { return j.Array == array })].ID
}

// useVolumes checks that rc finds the volumes in .rc.yaml, and that it uses the old version's
// records to decide which files it may download, replace and delete. These checks work without
// mounting a volume.
func (o *opened) useVolumes() {
	if o.oldLevel() < command.LevelVolumes {
		return
	}
	p, v := volumeProject, o.old.Volumes
	if v == nil || len(v.Dirs) != 3 {
		o.t.Fatalf("the archive has the volumes %+v, want 3", v)
	}
	// Ignore the file counts and sizes, because the queued array may have added a file.
	compare(o.t, "rc volume list", strings.ReplaceAll(v.List, storedDir+"/", o.dir+"/"), o.inProject(p, o.bin.RC, "volume", "list", "-o", "json"), "files", "bytes")

	o.write(p.path("out/edited"), "mine\n")
	for name, text := range map[string]string{"out/uploaded": "newer\n", "out/edited": "newer\n", "plots/loss": "newer\n"} {
		o.write(v.Dirs.onHost(name), text)
	}
	o.inProject(p, o.bin.RC, "fetch", v.Trained)
	for name, want := range map[string]string{"out/uploaded": "newer\n", "out/edited": "mine\n", "out/edited.volume": "newer\n", "plots/loss": "newer\n"} {
		o.expectFile(p.path(name), want)
	}

	o.inProject(p, o.bin.RC, "volume", "clear", "out/uploaded", "--yes")
	o.expectDeleted(v.Dirs.onHost("out/uploaded"))
	if out, err := o.commandIn(p, o.bin.RC, "volume", "clear", "plots/earlier", "--yes").CombinedOutput(); err == nil {
		o.t.Errorf("rc clears a volume that was added with --dir:\n%s", out)
	}
	o.expectFile(v.Dirs.onHost("plots/earlier"), "not from rc\n")
}

// runWithVolumes checks that queued and new jobs mount the archived volumes. It skips the test if
// mounting is not permitted, so it must be the last step.
func (o *opened) runWithVolumes() {
	p, v := volumeProject, o.old.Volumes
	if v == nil {
		return
	}
	if err := agent.TryMount(); err != nil {
		o.t.Skipf("jobs cannot mount the stored volumes, because %v; run the tests as root", err)
	}
	o.expectEnd(v.Queued, "succeeded", "samples\n")
	member := o.waitJob(v.Member, "succeeded")
	o.expectFile(v.Dirs.onHost("out/"+member.Array+"/"+member.ID+"/score"), "4\n")

	// out/edited was replaced, and the archive omits the times of the files in data.
	o.inProject(p, o.bin.RC, "run", "--ignore-changes", "-d", "box:gpu0", "--", "sh", "train.sh")
	o.expectFile(v.Dirs.onHost("out/step"), "2\n")
	o.expectFile(p.path("out/step"), "2\n")
	o.expectFile(p.path("plots/loss"), "samples 2\n")
	o.useVolumeState()
}
