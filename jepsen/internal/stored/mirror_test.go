package stored

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"rcd/fsm/command"
	"rcd/wire"
)

// mirrorProject is the name of a Git repository that uses --mirror, in the home directory of the
// test user ann. --mirror exists from feature level 7 on.
type mirrorProject string

func (p mirrorProject) path(name string) string { return filepath.Join(loginDir, string(p), name) }

// mirrored is a project with fetched outputs. Git ignores both out/ and private/, so rc needs the
// record in .rc/ to know that out/ contains job outputs.
type mirrored struct {
	Name mirrorProject `json:"name"`
	// Format is the format of .rc/mirror: smallFormat or largeFormat. It is set from feature level
	// 8 on. In those archives, .rc/mirror also records that model.py was edited after the outputs
	// were built.
	Format int `json:"format,omitempty"`
}

// The formats of .rc/mirror. rc writes largeFormat for a project with at least largeFrom files.
const (
	smallFormat = 1
	largeFormat = 2
	largeFrom   = 5000
)

// trainScript resumes from the last checkpoint and replaces it.
const trainScript = `set -e
[ ! -e private/notes ]
n=0
[ ! -e out/step ] || read n < out/step
mkdir -p out
rm -f out/checkpoint-$n
n=$((n + 1))
echo $n > out/step
echo $n > out/checkpoint-$n
`

// commandIn returns a command that runs as ann in the project's directory.
func (s *site) commandIn(p mirrorProject, program string, args ...string) *exec.Cmd {
	cmd := s.command(s.t.Context(), []string{"HOME=" + s.path(loginDir)}, program, args...)
	cmd.Dir = s.path(p.path("."))
	return cmd
}

// inProject runs program as ann in the project's directory, and returns its stdout. It fails the
// test if the program fails.
func (s *site) inProject(p mirrorProject, program string, args ...string) string {
	s.t.Helper()
	out, _ := s.outputOf(s.commandIn(p, program, args...))
	return out
}

// outputOf runs a command that must succeed, and returns its stdout and stderr.
func (s *site) outputOf(cmd *exec.Cmd) (stdout, stderr string) {
	s.t.Helper()
	var messages strings.Builder
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%q: %v\n%s%s", cmd.Args, err, out, &messages)
	}
	return string(out), messages.String()
}

// initProject runs rc init and commits the project's files.
func (w *writer) initProject(p mirrorProject) {
	w.inProject(p, "git", "init", "--template=")
	w.inProject(p, w.bin.RC, "init")
	w.inProject(p, "git", "add", ".")
	w.inProject(p, "git", "-c", "user.name=ann", "-c", "user.email=ann@example.org", "commit", "-m", "start")
}

// leaveMirror adds a project with fetched outputs. It queues no job, because that job would later
// create its mount point under storedDir, outside of the test's directory.
func (w *writer) leaveMirror(name string, format int) {
	if !w.supports(command.LevelMirror) {
		return
	}
	p := mirrorProject("mirror-" + name)
	w.write(p.path("train.sh"), trainScript)
	w.write(p.path("model.py"), "layers = 1\n")
	w.write(p.path(".gitignore"), "out/\nprivate/\n")
	w.write(p.path("private/notes"), "mine\n")
	w.initProject(p)
	w.inProject(p, w.bin.RC, "run", "-d", "box:gpu0", "--", "sh", "train.sh")
	w.expectFile(p.path("out/checkpoint-1"), "1\n")
	m := mirrored{Name: p}
	if w.supports(command.LevelVolumes) { // the same release added largeFormat
		m.Format = format
		w.submitEdit(m)
	}
	w.Mirrors = append(w.Mirrors, m)
}

// submitEdit edits model.py and submits a job. For largeFormat, it first adds enough files to make
// rc write .rc/mirror in that format. Afterward, it deletes those files from the project and the
// host, because unpacking them from the archive would slow down every test.
func (w *writer) submitEdit(m mirrored) {
	p := m.Name
	w.write(p.path("model.py"), "layers = 2\n")
	if m.Format == largeFormat {
		limit := read[wire.Settings](w.site, "/v1/settings").Settings["max_bundle_bytes"]
		w.admin("settings", "max_bundle_bytes", "10000000")
		defer w.admin("settings", "max_bundle_bytes", fmt.Sprint(limit))
		for i := range largeFrom {
			w.write(p.path(fmt.Sprint("many/", i)), "")
		}
	}
	id := strings.TrimSpace(w.inProject(p, w.bin.RC, "run", "--detach", "-d", "box:gpu0", "--", "sh", "-c", ":"))
	w.inProject(p, w.bin.RC, "wait", id, "--fetch")
	w.ann("files", id, "--delete")
	must(w.t, os.RemoveAll(w.path(p.path("many"))))
	w.expectFormat(m)
}

func (s *site) expectFormat(m mirrored) {
	s.t.Helper()
	data, err := os.ReadFile(s.path(m.Name.path(".rc/mirror")))
	must(s.t, err)
	var record struct{ Format int }
	must(s.t, gob.NewDecoder(bytes.NewReader(data)).Decode(&record))
	if record.Format != m.Format {
		s.t.Fatalf("the record of %s has the format %d, want %d", m.Name, record.Format, m.Format)
	}
}

// useMirrors requires that the next job receives the outputs that the old rc fetched, and that its
// fetch replaces and deletes them.
func (o *opened) useMirrors() {
	all := o.old.Mirrors
	if o.oldLevel() >= command.LevelMirror && len(all) != 2 {
		o.t.Fatalf("the archive has %d mirrored projects, want 2", len(all))
	}
	if o.oldLevel() >= command.LevelVolumes && (all[0].Format != smallFormat || all[1].Format != largeFormat) {
		o.t.Fatalf("the archive has the mirrored projects %+v, want one of each format", all)
	}
	for _, m := range all {
		p, script := m.Name, "sh train.sh"
		if m.Format != 0 {
			o.expectFormat(m)
			o.backdateEdit(p)
			script = "[ model.py -nt train.sh ] || { echo the edit of model.py is forgotten; exit 1; }; " + script
		}
		o.inProject(p, o.bin.RC, "run", "-d", "box:gpu0", "--", "sh", "-c", script)
		o.expectFile(p.path("out/step"), "2\n")
		o.expectFile(p.path("out/checkpoint-2"), "2\n")
		o.expectFile(p.path("private/notes"), "mine\n")
		o.expectDeleted(p.path("out/checkpoint-1"))
	}
}

// backdateEdit makes the edited model.py look older than train.sh. A job then sees model.py as the
// newer file only if rc has read the list of uploaded files in .rc/mirror, which records the edit.
// That list is the part in which smallFormat and largeFormat differ.
func (o *opened) backdateEdit(p mirrorProject) {
	for name, year := range map[string]int{"model.py": 2001, "train.sh": 2002} {
		modified := time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC)
		must(o.t, os.Chtimes(o.path(p.path(name)), modified, modified))
	}
}

func (s *site) expectDeleted(name string) {
	s.t.Helper()
	if _, err := os.Stat(s.path(name)); !errors.Is(err, fs.ErrNotExist) {
		s.t.Errorf("%s was not deleted: %v", name, err)
	}
}
