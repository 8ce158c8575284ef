package fetch

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/pack"
	"rcd/internal/files/bundle/resultfs"
	"rcd/wire"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// project is a directory from which jobs are submitted.
type project struct {
	t       *testing.T
	dir     string
	fetched int // the objects that were read from the cluster
}

func newProject(t *testing.T) *project {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	return &project{t: t, dir: t.TempDir()}
}

// write writes a file, or a link if text begins with "->".
func (p *project) write(name, text string) {
	p.t.Helper()
	path := filepath.Join(p.dir, name)
	must(p.t, os.MkdirAll(filepath.Dir(path), 0o755))
	if target, isLink := strings.CutPrefix(text, "->"); isLink {
		must(p.t, os.Symlink(target, path))
		return
	}
	must(p.t, os.WriteFile(path, []byte(text), 0o644))
}

// submit returns a function that fetches one result of a job that was sent the present files.
func (p *project) submit(id string) (fetch func(name, text string)) {
	tree, err := pack.Tree(p.t.Context(), p.dir, pack.Options{})
	must(p.t, err)
	submitted := time.Now()
	object := func(_ context.Context, text string) ([]byte, error) {
		sum, err := bundle.ParseSum(text)
		must(p.t, err)
		p.fetched++
		return tree.Object(sum)
	}
	sent := sync.OnceValue(func() *resultfs.Results {
		sent, err := resultfs.Open(p.t.Context(), []resultfs.Source{{Bundle: tree.ID.String(), Fetch: object}})
		must(p.t, err)
		return sent
	})
	return func(name, text string) {
		p.t.Helper()
		r := &run{project: p, job: wire.Job{ID: id, SubmittedAt: time.Now()}, wrote: map[string]string{name: text}, plain: true}
		r.fetch(func(t *transfer) { t.to.submitted, t.to.sent = submitted, sent })
	}
}

func (p *project) want(want string) {
	p.t.Helper()
	var all []string
	must(p.t, fs.WalkDir(os.DirFS(p.dir), ".", func(name string, e fs.DirEntry, err error) error {
		if target, err := os.Readlink(filepath.Join(p.dir, name)); err == nil {
			all = append(all, name+"->"+target)
		} else if text, err := os.ReadFile(filepath.Join(p.dir, name)); err == nil {
			all = append(all, name+"="+string(text))
		}
		return err
	}))
	if got := strings.Join(all, " "); got != want {
		p.t.Errorf("the directory has\n%s\nwant\n%s", got, want)
	}
}

func TestAResultReplacesOnlyWhatItsJobWasSent(t *testing.T) {
	p := newProject(t)
	for name, text := range map[string]string{".gitignore": "ignored", "ignored": "mine", "edited.py": "old", "sent.py": "old", "latest": "->a"} {
		p.write(name, text)
	}
	fetch := p.submit("j-1")
	before, err := os.Stat(filepath.Join(p.dir, "edited.py"))
	must(t, err)
	p.write("edited.py", "new") // with the same size and time
	must(t, os.Chtimes(filepath.Join(p.dir, "edited.py"), time.Time{}, before.ModTime()))
	p.write("later.tar.gz", "mine")
	p.write("same", "job")
	for _, name := range []string{"ignored", "edited.py", "sent.py", "later.tar.gz", "same", "out/new"} {
		fetch(name, "job")
	}
	fetch("latest", "->b")
	p.want(".gitignore=ignored edited.j-1.py=job edited.py=new ignored=mine ignored.j-1=job later.j-1.tar.gz=job later.tar.gz=mine latest->b out/new=job same=job sent.py=job")
}

func TestAResultReplacesWhatWasFetchedFromItsJobOrBeforeItsSubmit(t *testing.T) {
	p := newProject(t)
	p.write(".gitignore", "*.png")
	first := p.submit("j-1")
	first("loss.png", "1")
	second, sibling := p.submit("j-2"), p.submit("j-3")
	second("loss.png", "2")
	second("loss.png", "2b")
	p.want(".gitignore=*.png loss.png=2b")

	sibling("loss.png", "3")
	sibling("loss.png", "3b")
	first("loss.png", "1")
	p.want(".gitignore=*.png loss.j-1.png=1 loss.j-3.png=3b loss.png=2b")

	p.write("loss.png", "annotated")
	p.write("loss.j-3.png", "annotated")
	second("loss.png", "2c")
	sibling("loss.png", "3c")
	p.want(".gitignore=*.png loss.j-1.png=1 loss.j-2.png=2c loss.j-3.2.png=3c loss.j-3.png=annotated loss.png=annotated")
}

func TestNothingIsWrittenThroughALinkOrOverTheFilesOfRc(t *testing.T) {
	p := newProject(t)
	outside := t.TempDir()
	for name, text := range map[string]string{"out": "->" + outside, "src/a": "a", "in": "->src", ".rcignore": "", "file": "f", "dir/x": "x"} {
		p.write(name, text)
	}
	fetch := p.submit("j-1")
	fetch("made", "->src")
	for _, name := range []string{"out/x", "in/a", "made/b", ".rcignore", "src/.RC.yaml", "file/x", "dir"} {
		fetch(name, "job")
	}
	p.want(".rcignore= .rcignore.j-1=job dir/x=x dir.j-1=job file=f file.j-1/x=job in->src in.j-1/a=job made->src made.j-1/b=job out->" +
		outside + " out.j-1/x=job src/.RC.j-1.yaml=job src/a=a")
	if left, _ := os.ReadDir(outside); len(left) > 0 {
		t.Errorf("%s was written outside", left[0].Name())
	}
}

func TestNamesThatAreNeverWritten(t *testing.T) {
	for _, name := range []string{"", "/etc/x", "../x", "a/../../x", "a//b", "./a", "a\x00", ".git", ".git/hooks/pre-commit", "sub/.GIT/config",
		".git./x", ".g\u200cit/x", "GIT~1/x", ".j-2.rc-part/x", ".rc/trash/x", ".rc/Displaced/x"} {
		if staging.Refusal(name) == "" {
			t.Errorf("%q is accepted", name)
		}
	}
	for _, name := range []string{".gitignore", ".github/x", "a.git/x", "..a", "lr=0.1 wd=2/\xff"} {
		if why := staging.Refusal(name); why != "" {
			t.Errorf("%q is refused, because %s", name, why)
		}
	}
	if name := fetchplan.Candidate(strings.Repeat("ü", 125)+".png", "j-12", 1); len(name) > 255 || !strings.HasSuffix(name, "ü.j-12.png") {
		t.Errorf("the second name of a long one is %q", name)
	}
}

func TestALogThatGrowsStaysTheSameFile(t *testing.T) {
	p := newProject(t)
	fetch := p.submit("j-1")
	fetch("events", "one")
	reader, err := os.Open(filepath.Join(p.dir, "events"))
	must(t, err)
	fetch("events", "one,two")
	fetch("events", "begun again")
	text := make([]byte, 20)
	n, err := reader.Read(text)
	must(t, err)
	if string(text[:n]) != "one,two" {
		t.Errorf("a reader of the first version gets %q, want it with its continuation", text[:n])
	}
	must(t, reader.Close())
	p.want("events=begun again")
}

func TestALargeSentFileIsComparedWithoutADownload(t *testing.T) {
	p := newProject(t)
	large := strings.Repeat("x", 8*bundle.MaxObject)
	p.write("same.pt", large)
	p.write("changed.pt", large)
	fetch := p.submit("j-1")
	p.write("changed.pt", large[1:]+"y")
	fetch("same.pt", "job")
	fetch("changed.pt", "job")
	must(t, os.Remove(filepath.Join(p.dir, "changed.pt")))
	p.want("changed.j-1.pt=job same.pt=job")
	if p.fetched > 6 {
		t.Errorf("rc has read %d objects, want only the list and the ends of the files", p.fetched)
	}
}

func TestAnExceededQuotaIsNotCalledAFullDisk(t *testing.T) {
	err := new(Fetcher).cannotWrite("/project", &fs.PathError{Op: "write", Path: "x", Err: syscall.EDQUOT})
	if !errors.Is(err, ErrFull) || !strings.Contains(err.Error(), "quota") {
		t.Errorf("got %q, want an ErrFull that names the quota", err)
	}
}

func TestAnErrorOfTheDiskNamesTheDestinationAndNotTheStage(t *testing.T) {
	f := &Fetcher{id: "j-1"}
	for _, cause := range []syscall.Errno{syscall.ENOSPC, syscall.EROFS} {
		err := f.cannotWrite("/project", &fs.PathError{Op: "write", Path: ".j-1.rc-part/lock", Err: cause})
		if text := err.Error(); !strings.Contains(text, "/project") || strings.Contains(text, staging.PartSuffix) || errors.Is(err, ErrFull) != (cause == syscall.ENOSPC) {
			t.Errorf("after %q, the error is %q", cause, err)
		}
	}
}
