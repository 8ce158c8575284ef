package mirror

import (
	"fmt"
	"strings"
	"testing"

	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// In these tests, "big FILE" writes a file that exceeds smallLimit.
const big = `big() { put "$1" "$(printf %2000s)"; }; `

func smallLimit() int64 { return 1000 }

func (p sandbox) list(volumes ...string) *worktree.Tree {
	tree, err := worktree.ListExcept(p.Context(), ".", nil, volumes)
	p.check(err)
	return tree
}

func (p sandbox) mentions(text string, wants ...string) {
	p.Helper()
	for _, want := range wants {
		if !strings.Contains(textfmt.Line(text)+"   ", want) {
			p.Errorf("want %q in: %s", want, text)
		}
	}
}

// outcome returns the refusal or the warnings of a submission.
func (p sandbox) outcome(o Outgoing) string {
	o.Limit = smallLimit
	err := View(".", func(r *Record) error {
		_, err := o.Select(p.Context(), r)
		return err
	})
	if err != nil {
		return err.Error()
	}
	return suggest.Join("\n", o.Warnings...).String()
}

func (p sandbox) postponed(number int64, name string) {
	p.update(func(r *Record) {
		p.check(r.Await(Job{fmt.Sprint("j-", number), number}, FolderOf(name, false), []string{name}))
	})
}

func TestSizeAdviceNamesEveryDirectoryNeeded(t *testing.T) {
	for script, want := range map[string]string{
		"big a/x; big 'b c/x'; put d/x 1": ": rc volume add a --on box && rc volume add 'b c' --on box   ",
		"big src/set/x; put src/a.py":     ": rc volume add src/set --outputs --on box   ",
		"big weights":                     `"weights" into data/`,
		"put a/c.yaml; put a/raw/.gitkeep; git init -q; git add a; big a/raw/x": ": rc volume add a/raw --on box   ",
	} {
		p := newSandbox(t)
		p.sh(big + script)
		a := Advisor{Limit: smallLimit, Host: func(string) VolumeHost { return VolumeHost{Name: "box"} }}
		p.mentions(suggest.Steps(a.ForSize(p.list())...).String(), want)
	}
}

func TestIgnoredDataLeadsToAVolumeFromAnyDirectory(t *testing.T) {
	p := newSandbox(t)
	p.sh(big + "big data/x; put data/small/y; mkdir sub; ln -s " + t.TempDir() + " out")
	tree, a := p.list(), Advisor{Limit: smallLimit}
	p.mentions(suggest.Steps(a.ForIgnored(tree, "data/small/y", "Send")...).String(), ": rc volume add data   ")
	p.mentions(suggest.Steps(a.ForIgnored(tree, "out/x", "Send")...).String(), ": rc volume add out --dir /")
	if IsLeft(p.list("data/x", "data/small"), "data") {
		t.Error("a directory of volumes counts as missing")
	}
	t.Chdir("sub")
	p.mentions(suggest.Steps(a.ForIgnored(tree, "data", "Send")...).String(), "(cd ")
	p.sh("put ../.git; put ../.rc.yaml")
	a.Host = func(string) VolumeHost { return VolumeHost{Local: true} }
	p.mentions(suggest.Steps(a.ForIgnored(tree, "data", "Send")...).String(), ": rc volume add ../data --dir "+tree.Dir+"/data")
	a.Elsewhere = true
	p.mentions(suggest.Steps(a.ForIgnored(tree, "data", "Send")...).String(), "(cd "+tree.Dir+" && rc volume add data)")
}

func TestOneRefusalCoversAllFoldersAndVolumesEndIt(t *testing.T) {
	p := newSandbox(t)
	p.sh(big + "big set/x")
	p.postponed(3, "out/w")
	p.postponed(2, "out2/w")
	p.mentions(p.outcome(Outgoing{}), ": --from j-2:out2 --from j-3:out   ",
		": rc volume add out --outputs && rc volume add out2 --outputs && rc volume add set   ")
	if got := p.outcome(Outgoing{MountPoints: []string{"out", "out2", "set"}}); got != "" {
		t.Errorf("with volumes: %s", got)
	}
}

func TestFromAdviceNeverYieldsAnOlderCheckpoint(t *testing.T) {
	p := newSandbox(t)
	p.sh(big + "big model.pt; put vocab.pt 1")
	p.fetched("model.pt", "vocab.pt")
	p.postponed(2, "model.pt")
	const flags = ": --from j-1:vocab.pt --from j-2:model.pt   "
	p.mentions(p.outcome(Outgoing{}), flags, `"model.pt" into checkpoints/`)
	p.mentions(p.outcome(Outgoing{Sources: []string{"j-2:model.pt"}}), flags, "newest vocab.pt")
	if got := p.outcome(Outgoing{Sources: []string{"j-1:vocab.pt", "j-2:model.pt"}}); got != "" {
		t.Errorf("after following the advice: %s", got)
	}

	p = newSandbox(t)
	p.postponed(2, "out/w")
	p.mentions(p.outcome(Outgoing{Sources: []string{"j-1:out"}}), ": --from j-2:out   ")
}
