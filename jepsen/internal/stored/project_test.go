package stored

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"rcd/fsm/command"
)

// project is a directory in ann's home, with what exists from feature level 6 on: an environment on
// the host, and rc's records of submits and fetches. An archive has the jobs of one project in its
// snapshot, and those of another only in its log.
type project struct {
	Name    string `json:"name"`
	Builder string `json:"builder"` // has built the environment, and its results are fetched
	Queued  string `json:"queued"`  // has the same set-up, and was submitted after that fetch
}

func (p project) path(name string) string { return filepath.Join(loginDir, p.Name, name) }

// options are those of each job of the project.
func (p project) options(device string) []string {
	return []string{"-d", device, "--sync", p.path("."), "--setup", "sh install.sh", "--merge", "--", "sh", "main.sh"}
}

// output is what a job prints in the environment that the job builder has built.
func (p project) output(builder string) string {
	return fmt.Sprintf("%s installed by %s, compiled by %[2]s\n", p.Name, builder)
}

// leaveProject adds a project.
func (w *writer) leaveProject(name string) {
	if !w.supports(command.LevelSetup) {
		return
	}
	p := project{Name: name}
	w.write(p.path("packages"), name+"\n")
	w.write(p.path("install.sh"), `read package < packages
echo "$package installed by $RC_JOB_ID" > "$RC_ENV/package"
echo "compiled by $RC_JOB_ID" > extension
`)
	w.write(p.path("main.sh"), `read package < "$RC_ENV/package"; read extension < extension
echo "$package, $extension" >&2
echo $RC_JOB_ID >> plot; echo $RC_JOB_ID >> notes
`)
	// A fetch needs no record to replace a file that the job was sent.
	w.write(p.path(".rcignore"), "plot*\nnotes*\n")
	p.Builder = w.submit("run", p.options("box:gpu0")...)
	w.waitJob(p.Builder, "succeeded")
	w.ann("fetch", p.Builder)
	w.expectFile(p.path("plot"), p.Builder+"\n")
	p.Queued = w.submit("run", p.options("box:gpu2")...)
	w.Projects = append(w.Projects, p)
}

func (s *site) expectFile(name, want string) {
	s.t.Helper()
	if text, err := os.ReadFile(s.path(name)); string(text) != want {
		s.t.Fatalf("%s contains %q, want %q: %v", name, text, want, err)
	}
}

// useProjects requires that jobs get the stored environments, and that a fetch replaces only the
// files that the old rc has fetched and ann has not edited.
func (o *opened) useProjects() {
	if level := o.oldLevel(); level >= command.LevelSetup && len(o.old.Projects) != 2 {
		o.t.Fatalf("the archive of feature level %d has %d projects, want 2", level, len(o.old.Projects))
	}
	for _, p := range o.old.Projects {
		o.expectEnd(p.Queued, "succeeded", p.output(p.Builder))
		o.write(p.path("notes"), "edited\n")
		o.ann("fetch", p.Queued)
		o.expectFile(p.path("plot"), p.Queued+"\n")
		o.expectFile(p.path("notes"), "edited\n")
		o.expectFile(p.path("notes."+p.Queued), p.Queued+"\n")

		run := func() string { return o.submit("run", p.options("box:gpu0")...) }
		o.expectEnd(run(), "succeeded", p.output(p.Builder))

		// The record of the build also names the files that it has read.
		o.write(p.path("packages"), p.Name+"\nanother\n")
		id := o.waitJob(run(), "succeeded").ID
		if got := o.ann("logs", id); !strings.HasSuffix(got, p.output(id)) {
			o.t.Errorf("%s has not built an environment for its changed packages:\n%s", id, got)
		}
	}
}

// makeRemovable lets a test without root delete the environments that it has built.
func (o *opened) makeRemovable() {
	stores, err := filepath.Glob(o.path(agentDir, "files", "envs-*"))
	must(o.t, err)
	for _, store := range stores {
		must(o.t, filepath.WalkDir(store, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.IsDir() {
				return err
			}
			return os.Chmod(path, 0o700)
		}))
	}
}
