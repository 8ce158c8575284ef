package stored

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"rcd/fsm/command"
)

// mirrored is a Git repository in ann's home that uses --mirror, which exists from feature level 7
// on. Git ignores out/ and private/, and only the record in .rc/ says that a job wrote out/.
type mirrored struct {
	Name string `json:"name"`
}

func (m mirrored) path(name string) string { return filepath.Join(loginDir, m.Name, name) }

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

// inProject runs a program as ann in the project's directory.
func (s *site) inProject(m mirrored, program string, args ...string) {
	s.t.Helper()
	cmd := s.command(s.t.Context(), []string{"HOME=" + s.path(loginDir)}, program, args...)
	cmd.Dir = s.path(m.path("."))
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
}

func (s *site) train(m mirrored) {
	s.t.Helper()
	s.inProject(m, s.bin.RC, "run", "-d", "box:gpu0", "--", "sh", "train.sh")
}

// leaveMirror adds a project with fetched outputs. It queues no job, because that job would later
// create its mount point under storedDir, outside of the test's directory.
func (w *writer) leaveMirror(name string) {
	if !w.supports(command.LevelMirror) {
		return
	}
	m := mirrored{Name: "mirror-" + name}
	w.write(m.path("train.sh"), trainScript)
	w.write(m.path(".gitignore"), "out/\nprivate/\n")
	w.write(m.path("private/notes"), "mine\n")
	w.inProject(m, "git", "init", "--template=")
	w.inProject(m, w.bin.RC, "init")
	w.inProject(m, "git", "add", ".")
	w.inProject(m, "git", "-c", "user.name=ann", "-c", "user.email=ann@example.org", "commit", "-m", "start")
	w.train(m)
	w.expectFile(m.path("out/checkpoint-1"), "1\n")
	w.Mirrors = append(w.Mirrors, m)
}

// useMirrors requires that the next job receives the outputs that the old rc fetched, and that its
// fetch replaces and deletes them.
func (o *opened) useMirrors() {
	if o.oldLevel() >= command.LevelMirror && len(o.old.Mirrors) != 2 {
		o.t.Fatalf("the archive has %d mirrored projects, want 2", len(o.old.Mirrors))
	}
	for _, m := range o.old.Mirrors {
		o.train(m)
		o.expectFile(m.path("out/step"), "2\n")
		o.expectFile(m.path("out/checkpoint-2"), "2\n")
		o.expectFile(m.path("private/notes"), "mine\n")
		if _, err := os.Stat(o.path(m.path("out/checkpoint-1"))); !errors.Is(err, fs.ErrNotExist) {
			o.t.Errorf("%s still contains the checkpoint that the job deleted: %v", m.Name, err)
		}
	}
}
