package mirror

import (
	"encoding/gob"
	"fmt"
	"math"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
)

// sandbox is a project in the working directory.
type sandbox struct{ *testing.T }

var producer = Job{ID: "j-1", SubmittedMS: 1}

func newSandbox(t *testing.T) sandbox {
	t.Chdir(t.TempDir())
	p := sandbox{t}
	p.check(os.WriteFile(".gitignore", []byte("out*\ndata\n*.pt\n.env\nsecrets.*\n*.rc-part\n"), 0o666))
	return p
}

func (p sandbox) check(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// sh runs a script, in which "put FILE TEXT" writes a file.
func (p sandbox) sh(script string) {
	p.Helper()
	const put = `put() { case $1 in */*) [ -d "${1%/*}" ] || mkdir -p "${1%/*}";; esac; printf %s "$2" >"$1"; }; `
	if out, err := exec.Command("sh", "-ec", put+script).CombinedOutput(); err != nil {
		p.Fatalf("%s: %v: %s", script, err, out)
	}
}

func (p sandbox) update(change func(*Record)) {
	p.Helper()
	p.check(Update(p.Context(), ".", nil, func(r *Record) error { change(r); return nil }))
}

// fetched records existing files as a fetch would.
func (p sandbox) fetched(names ...string) {
	p.update(func(r *Record) {
		for _, name := range names {
			contents, err := ContentsOf(r.root, name, math.MaxInt64)
			p.check(err)
			info, err := os.Lstat(name)
			p.check(err)
			if InFetchedDir(".", name) {
				r.Remember(producer, contents, info.Size())
			} else {
				r.Add(name, producer, contents)
			}
		}
	})
}

// sends submits a job and checks its files. Those that are not unchanged outputs end with "?".
func (p sandbox) sends(want string) (warnings []suggest.Message) {
	p.Helper()
	var got []string
	out := &Outgoing{Limit: func() int64 { return 1 << 30 }}
	p.update(func(r *Record) {
		tree, err := out.List(p.Context(), r)
		p.check(err)
		r.Commit("bundle", tree)
		for _, e := range tree.Entries {
			switch {
			case e.Mode.IsDir(), worktree.IsRuleFile(e.Path):
			case r.IsOutput(e) && r.WasGiven("bundle", e.Path, r.Outputs[e.Path].Contents):
				got = append(got, e.Path)
			default:
				got = append(got, e.Path+"?")
			}
		}
	})
	if strings.Join(got, " ") != want {
		p.Errorf("sent %q, want %q", got, want)
	}
	return out.Warnings
}

func TestRenamedAndCopiedOutputsAreStillOutputs(t *testing.T) {
	const original = "out/a/done out/a/last out/a/w"
	for _, c := range []struct{ name, script, want string }{
		{"rename", "mv out/a out/b", "out/b/done out/b/last out/b/w"},
		{"copy", "cp -RP out/a out/b", original + " out/b/done out/b/last out/b/w"},
		{"link and empty file", "mv out/a/last out/a/done out", "out/a/w out/done out/last"},
		{"whole directory", "mv out out2", "out2/a/done out2/a/last out2/a/w"},
		{"not ignored", "mv out/a/w w", "out/a/done out/a/last w"},
		{"ignored by type", "cp out/a/w best.pt", "best.pt " + original},
		{"own files", "mv out/a out/b; put out/b/mine two; put out/empty; ln -s b out/link", "out/b/done out/b/last out/b/w"},
		{"own directory", "put data/mine two; put data/a one; put data/z one", original},
		{"excluded", "mv out/a out/b; put .rcignore out/b", ""},
		{"unfinished fetch", "put .j-2.rc-part/w one", original},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newSandbox(t)
			p.sh("put out/a/w one; put out/a/done; touch -t 202001010000 out/a/done; ln -s w out/a/last")
			p.fetched(strings.Fields(original)...)
			p.sh(c.script)
			p.sends(c.want)
			p.sends(c.want)
		})
	}
}

func TestARenamedDirectoryKeepsOutputsThatLookLikeDesktopMetadata(t *testing.T) {
	p := newSandbox(t)
	p.sh("put out/w one; put out/thumbs.db two")
	p.fetched("out/w", "out/thumbs.db")
	p.sh("mv out out2; put out2/desktop.ini explorer")
	p.sends("out2/thumbs.db out2/w")
}

func TestACopyIsRecognizedAfterTheOriginalWasReplaced(t *testing.T) {
	p := newSandbox(t)
	p.sh("put out/w one")
	p.fetched("out/w")
	p.sh("put out/w second")
	p.fetched("out/w")
	p.sends("out/w")
	p.sh("put out/w one; put out/old one")
	p.sends("out/old out/w")
	p.update(func(r *Record) {
		if r.Outputs["out/old"].By == producer {
			t.Error("fetching the job again would treat the copy as a file that the job has deleted")
		}
	})
}

func TestResultsThatWereSetAsideCanBeMovedIntoPlace(t *testing.T) {
	for _, dir := range []string{"j-1", "a-1/j-1"} {
		p := newSandbox(t)
		p.sh("put out/trial mine; put " + dir + "/out/w one")
		p.check(worktree.MarkFetched(FolderOf(dir, true)))
		p.fetched(dir + "/out/w")
		p.sends("")
		p.sh("mv " + dir + "/out out/best")
		p.sends("out/best/w")
	}
}

func TestAnInputThatAJobCopiedStaysTheUsers(t *testing.T) {
	p := newSandbox(t)
	p.sh("put exp/config one; put data/a one; put .rcignore '!/data'")
	p.sends("data/a? exp/config?")
	p.sh("put exp/copy one; put .rcignore")
	p.fetched("exp/copy")
	p.sends("exp/config? exp/copy")
}

func TestOutputsOfARecordWithoutOriginsCanBeRenamed(t *testing.T) {
	p := newSandbox(t)
	p.sh("put out/w one")
	p.fetched("out/w")
	var old struct {
		Format  int
		Outputs map[string]Output
	}
	p.update(func(r *Record) { old.Format, old.Outputs = 1, r.Outputs })
	f, err := os.Create(worktree.RecordFile)
	p.check(err)
	p.check(gob.NewEncoder(f).Encode(old))
	p.check(f.Close())
	p.sh("mv out/w out/best")
	p.sends("out/best")
}

func TestDataSetsAreNeitherWalkedNorReadAgain(t *testing.T) {
	p := newSandbox(t)
	p.sh("put out/w one; mkdir data out/set")
	p.fetched("out/w")
	write := func(name, text string) {
		p.check(os.WriteFile(name, []byte(text), 0o666))
		p.check(os.Chtimes(name, time.Time{}, time.Unix(1e9, 0)))
	}
	for i := range maxMissesPerPath + 5 {
		write(fmt.Sprint("out/set/", i), "two")
		write(fmt.Sprint("data/", i%5), "two")
	}
	write("out/trial", "two")
	write("out/longer", "three")
	p.sh("mv out/w out/z")
	p.sends("out/z")
	p.update(func(r *Record) {
		delete(r.Hashed, "out/z")
		if want := maxMissesPerPath + 2; len(r.Hashed) != want {
			t.Errorf("read %d of the user's files, want %d", len(r.Hashed), want)
		}
	})
	write("out/trial", "one") // only reading it again would reveal this
	p.sends("out/z")
}

func TestAFilledInPlaceholderStaysPrivate(t *testing.T) {
	p := newSandbox(t)
	const all = ".env out/hf_token out/tokenizer.json secrets.toml"
	p.sh("for f in " + all + "; do put $f KEY=; done")
	p.fetched(strings.Fields(all)...)
	p.sends(all)
	p.sh("for f in " + all + "; do put $f KEY=mine; done")
	notes := p.sends("out/tokenizer.json?")
	if len(notes) != 3 {
		t.Fatalf("got the warnings %q, want three", notes)
	}
	p.sh(notes[0].Steps[1].Command())
	p.sends(".env? out/tokenizer.json?")
}

func TestAnEditedCopyOutsideTheOutputDirectoriesStaysPrivate(t *testing.T) {
	p := newSandbox(t)
	p.sh("echo local.yaml >>.gitignore; put out/config.yaml lr")
	p.fetched("out/config.yaml")
	p.sh("cp out/config.yaml local.yaml")
	p.sends("local.yaml out/config.yaml")
	p.sh("echo KEY=mine >>local.yaml")
	p.sends("out/config.yaml")
}

func TestARenamedDirectoryThatIsOnlyPartlySentCausesAWarning(t *testing.T) {
	p := newSandbox(t)
	p.sh("put out/run/config lr; put out/run/weights 1")
	p.fetched("out/run/config", "out/run/weights")
	p.sh("put out/run/config edited; mv out/run out/baseline")
	if notes := p.sends("out/baseline/weights"); len(notes) != 1 || !strings.Contains(notes[0].Text, "out/baseline/config") {
		t.Errorf("got the warnings %q, want one about the edited file", notes)
	}
}
