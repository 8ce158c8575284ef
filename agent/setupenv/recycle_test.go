package setupenv

import (
	"os"
	"path/filepath"
	"testing"
)

func TestNoChangeOfASpareReachesTheNextJob(t *testing.T) {
	const (
		build = install + `; cd "$RC_ENV"; mkdir lib/p twin; echo c >lib/p/c; : >lib/p/e; echo x >twin/c; /bin/touch -r lib/p twin
			echo "$RC_ENV" >bin/tool; ln -s "$RC_ENV/lib/a" lib/link`
		check = `[ "$(cat .venv/bin/tool)" = "$PWD/.venv" ] && [ ! -g .venv ] && cd .venv/lib && set -- $(ls -ld p) && echo ${1%${1#????}} * p/* $(cat a b link p/c)`
	)
	for name, c := range map[string]struct {
		change, reason string
		anew           bool // the next job may need a new clone
	}{
		"nothing":             {change: ":"},
		"added":               {change: "mkdir -p q/r; : >q/r/s; : >p/d"},
		"removed":             {change: "mv a p $FILES"},
		"replaced":            {change: "echo x >new; mv -f new p/c"},
		"swapped":             {change: "mv a x; mv b a; mv x b"},
		"swapped directories": {change: "mv p x; mv ../twin p; mv x ../twin"},
		"removed inside":      {change: "mv p/c $FILES"},
		"an edited copy":      {change: "/bin/cp -a p q; mv p $FILES; mv q p; chmod +w p/c; echo x >p/c; /bin/touch -r a p/c"},
		"backdated":           {change: "/bin/touch -r p $FILES/time; mv p/e $FILES; /bin/touch -r $FILES/time p"},
		"written inside":      {change: "/bin/sleep 0.02; chmod +w p/c; echo x >p/c", reason: "a job overwrote lib/p/c", anew: true},
		"another type":        {change: "mv a x; mv p a; mv x p"},
		"read-only":           {change: "chmod a-w p", anew: true},
		"another mode on top": {change: "chmod g+s ..", anew: true},
		"link to the files":   {change: "mv p $FILES; ln -s $FILES p"},
		"the spare is a link": {change: "cd -P ../..; for e in */built; do ln -s $FILES spare-${e%/*}; done", anew: true},
		"written in a link":   {change: "/bin/sleep 0.02; chmod +w a; echo x >a", reason: "a job overwrote lib/a", anew: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			p, files := Plan{Text: build, Project: "p"}, submitted{"list": "a b"}
			h.want(h.command(p, files, "set -e; FILES=$PWD; cd .venv/lib; "+c.change), "", "built")
			store, err := Open(h.store)
			must(t, err)
			defer store.Close()
			before, err := os.Lstat(filepath.Join(h.store, store.UseOf("j-1").Clone))
			must(t, err)
			store.RecycleClones(func(string) bool { return false }, func(string) {})
			h.want(h.command(p, files, check), "drwx a b link p p/c p/e a b a c\n", c.reason)
			if !exists(filepath.Join(h.dir, "j-1", "list")) {
				t.Error("a file outside of the spare is gone")
			}
			if after, _ := os.Lstat(filepath.Join(h.store, store.UseOf("j-2").Clone)); !c.anew && !os.SameFile(before, after) {
				t.Error("the job has not taken the spare")
			}
		})
	}
}
