package stored

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rcd/fsm/command"
)

// checkoutProject is a repository in the home directory of the test user ann. It covers the records
// that rc keeps on the user's machine from feature level 9 on. Each of its four volumes exercises
// different records:
//
//   - "data" is read-only, and its copy on the host "spare" has missed a sync.
//   - "notes" is read-only, and ann has turned off the check for its local changes.
//   - "out" is an output volume that has moved from "spare" to "box". It contains outputFiles.
//   - "logs" was added with --shared for the directory sharedVolume, which ann has confirmed.
const checkoutProject = mirrorProject("checkout")

// sharedVolume is the host directory of the volume "logs", relative to the home directory of the
// account that runs jobs.
const sharedVolume = "nfs-logs"

// checkout describes checkoutProject.
type checkout struct {
	Dirs  mounts               `json:"dirs"`
	Job   string               `json:"job"`   // a job that wrote to out and logs, and was fetched
	Times map[string]time.Time `json:"times"` // local and host file times, which the archive omits
}

// outputFiles lists files in the volume "out". Each name says what the test does to that file,
// before or after the upgrade.
const outputFiles = "updated edited conflict removed deleted named cleared original"

// outputScript writes outputFiles and two more files. out/backup is large enough to be moved to the
// trash if it is fetched by name and later replaced. out/large is too large for an automatic fetch.
const outputScript = `set -e
for name in ` + outputFiles + `; do echo first > out/$name; done
/usr/bin/head -c 1100000 /dev/zero > out/backup
/usr/bin/head -c 11000000 /dev/zero > out/large
echo started > logs/run
`

// leaveCheckout adds checkoutProject to the data that will be archived. The host "spare" must be
// accepting jobs.
func (w *writer) leaveCheckout() {
	if !w.supports(command.LevelAuditedActions) { // these records shipped with that level
		return
	}
	p := checkoutProject
	rc := func(args string) { w.inProject(p, w.bin.RC, strings.Fields(args)...) }
	w.write(p.path("train.sh"), outputScript)
	w.write(p.path(".gitignore"), "data/\nnotes/\nout/\nlogs/\n")
	for _, name := range []string{"data/input", "notes/edited", "notes/obsolete", "notes/unchanged"} {
		w.write(p.path(name), "first\n")
	}
	must(w.t, os.Mkdir(w.path(sharedVolume), 0o700))
	w.initProject(p)
	rc("volume add out --outputs --on spare")
	rc("volume move box out --yes")
	rc("volume add data --ro --on box,spare")
	rc("volume add notes --ro --on box")
	rc("volume sync notes --ignore-changes")
	rc("volume add logs --outputs --shared --on box --dir " + sharedVolume)

	c := &checkout{Times: map[string]time.Time{}}
	c.Job = strings.TrimSpace(w.inProject(p, w.bin.RC, "run", "--detach", "--no-mirror", "-d", "box:gpu0", "--", "sh", "train.sh"))
	c.Dirs = w.mountsOf(c.Job)
	w.write(p.path("out/conflict"), "mine\n")
	w.write(p.path("out/original"), "first\n")
	rc("wait --fetch " + c.Job)
	rc("fetch " + c.Job + " out/named out/backup")
	rc("volume clear out/cleared --yes")
	w.expectFile(p.path("out/conflict.volume"), "first\n")
	w.missSync()

	for mountPoint, dir := range c.Dirs {
		for _, f := range readFiles(w.t, w.dir, p.path(mountPoint), dir) {
			info, err := os.Stat(w.path(f.name))
			must(w.t, err)
			c.Times[f.name] = info.ModTime()
		}
	}
	w.Checkout = c
}

// missSync syncs the volume "data" while the host "spare" is down, so that the copy there becomes
// outdated.
func (w *writer) missSync() {
	w.stop("spare", syscall.SIGTERM)
	w.admin("settings", "unknown_silence_ms", "10s") // or rc waits five minutes for that host
	w.write(checkoutProject.path("data/added"), "first\n")
	out, _ := w.commandIn(checkoutProject, w.bin.RC, "volume", "sync", "data", "--yes").CombinedOutput()
	if !strings.Contains(string(out), "could not reach spare") {
		w.t.Fatalf("the sync has not missed spare:\n%s", out)
	}
	w.admin("settings", "unknown_silence_ms", "1h")
	w.startAgent("spare", spareDevices)
	w.waitReady("spare")
	w.waitJob(w.submit("run", "-d", "spare:gpu0", "--", "sh", "-c", ":"), "succeeded")
}

// useFetchRecords checks that an automatic fetch uses the old version's fetch records to decide
// whether to update, keep or delete each local file.
func (o *opened) useFetchRecords() {
	if o.oldLevel() < command.LevelAuditedActions {
		return
	}
	p, c := checkoutProject, o.old.Checkout
	if c == nil || len(c.Dirs) != 4 {
		o.t.Fatalf("the archive has the checkout %+v, want one with 4 volumes", c)
	}
	for _, name := range []string{"updated", "edited", "conflict", "backup"} {
		o.write(c.Dirs.onHost("out/"+name), "second\n")
	}
	for _, name := range []string{"deleted", "named", "original"} {
		must(o.t, os.Remove(o.path(c.Dirs.onHost("out/"+name))))
	}
	o.write(p.path("out/edited"), "mine\n")
	must(o.t, os.Remove(o.path(p.path("out/removed"))))
	must(o.t, os.RemoveAll(o.path(p.path("logs"))))

	_, warnings := o.outputOf(o.commandIn(p, o.bin.RC, "run", "--detach", "--no-mirror", "--ignore-changes", "-d", "box:gpu0", "--", "true"))
	fetch := o.commandIn(p, o.bin.RC, "wait", "--fetch", c.Job)
	fetch.Dir = o.dir // outside the project, so rc must find it from the job's origin record
	_, messages := o.outputOf(fetch)

	want := map[string]string{
		"updated": "second\n",
		"edited":  "mine\n", "edited.volume": "second\n",
		"conflict": "mine\n", "conflict.volume": "second\n",
		"named": "first\n", "cleared": "first\n", "original": "first\n",
		"backup": "second\n",
	}
	for _, f := range readFiles(o.t, o.path(p.path("out")), ".")[1:] {
		if text, wanted := want[f.name]; !wanted {
			o.t.Errorf("out/%s exists after the fetch", f.name)
		} else if string(f.data) != text {
			o.t.Errorf("out/%s contains %.20q after the fetch, want %.20q", f.name, f.data, text)
		}
		delete(want, f.name)
	}
	for name := range want {
		o.t.Errorf("out/%s is missing after the fetch", name)
	}
	if trashed, err := filepath.Glob(o.path(p.path(".rc/trash/*/out/*"))); len(trashed) != 2 || filepath.Base(trashed[0]) != "backup" || filepath.Base(trashed[1]) != "deleted" {
		o.t.Errorf("the trash contains %q, want only out/backup and out/deleted: %v", trashed, err)
	}
	if strings.Contains(messages, "out/large") {
		o.t.Errorf("the fetch reports a large file again:\n%s", messages)
	}
	if !strings.Contains(warnings, "which you replaced") {
		o.t.Errorf("a submission does not report the replaced files in out:\n%s", warnings)
	}
}

// useVolumeState checks that new jobs mount the checkout's volumes from their last recorded
// locations, and that rc uses the old version's manifests to detect local changes.
func (o *opened) useVolumeState() {
	p, c := checkoutProject, o.old.Checkout
	if c == nil {
		return
	}
	submit := func() (id, messages string) {
		id, messages = o.outputOf(o.commandIn(p, o.bin.RC, "run", "--detach", "--no-mirror", "--ignore-changes", "-d", "box:gpu0", "--", "sh", "-c", "read a < data/added; read b < out/updated; echo $a $b"))
		return strings.TrimSpace(id), messages
	}
	o.write(p.path("notes/edited"), "second\n")
	id, messages := submit()
	if strings.Contains(messages, "rc volume") || strings.Contains(messages, `"data`) || strings.Contains(messages, `"notes`) {
		o.t.Errorf("rc warns about the stored volumes:\n%s", messages)
	}
	o.expectEnd(id, "succeeded", "first second\n")
	volumes := o.waitForVolumes(id)
	if len(volumes) != len(c.Dirs) {
		o.t.Errorf("%s has the volumes %v, want %v", id, volumes, c.Dirs)
	}
	for _, v := range volumes {
		if v.Dir != c.Dirs[v.Path] || !slices.Equal(v.Hosts, []string{agentDir}) {
			o.t.Errorf("%s has the volume %+v, want %s on %s only", id, v, c.Dirs[v.Path], agentDir)
		}
	}

	o.write(p.path("data/input"), "second\n")
	id, messages = submit()
	if !strings.Contains(messages, `"data/input"`) {
		o.t.Errorf("rc does not report the changed data/input:\n%s", messages)
	}
	o.waitJob(id, "succeeded")

	// The sync must delete notes/obsolete, which rc uploaded, but keep notes/foreign. Only the
	// manifest on the host can tell the two apart. The sync requires --force, because the project's
	// path has changed.
	o.write(c.Dirs.onHost("notes/foreign"), "not from rc\n")
	must(o.t, os.Remove(o.path(p.path("notes/obsolete"))))
	o.inProject(p, o.bin.RC, "volume", "sync", "notes", "--force", "--yes")
	o.expectDeleted(c.Dirs.onHost("notes/obsolete"))
	o.expectFile(c.Dirs.onHost("notes/edited"), "second\n")
	o.expectFile(c.Dirs.onHost("notes/foreign"), "not from rc\n")
	o.renameCheckout()
}

// renameCheckout checks that, once the current rc has read the old version's records, they survive
// renaming the checkout and clearing the cache.
func (o *opened) renameCheckout() {
	p, c := checkoutProject, o.old.Checkout
	renamed := p + "-renamed"
	must(o.t, os.Rename(o.path(p.path(".")), o.path(renamed.path("."))))
	must(o.t, os.RemoveAll(o.path(cacheDir)))
	for _, name := range []string{"conflict", "named"} { // no fetch has written out/named since the upgrade
		o.write(c.Dirs.onHost("out/"+name), "third\n")
	}
	o.inProject(renamed, o.bin.RC, "run", "--ignore-changes", "-d", "box:gpu0", "--", "sh", "-c", ":")
	for name, want := range map[string]string{"conflict": "mine\n", "conflict.volume": "third\n", "named": "third\n", "cleared": "first\n"} {
		o.expectFile(renamed.path("out/"+name), want)
	}
	o.write(renamed.path("notes/edited"), "third\n")
	o.inProject(renamed, o.bin.RC, "volume", "sync", "notes", "--yes")
	o.expectFile(c.Dirs.onHost("notes/edited"), "third\n")
}
