package e2e

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// This file has the steps of TestVolumesBehaveLikeLocalDirectories that change whole checkouts.

// createCheckouts creates ann's repository, a worktree of it, and bob's clone.
func (r *volumeTrial) createCheckouts(c *Cluster) {
	ann, bob := c.colleague("ann"), c.colleague("bob")
	in := func(u colleague, dir string) colleague {
		u.home = filepath.Join(u.home, dir)
		return u
	}
	const commit = "git add -A; git -c user.name=ann -c user.email=ann@example.com commit -q --allow-empty -m change"
	ann.must("git init -q -b main yolo")
	if err := os.WriteFile(ann.home+"/yolo/train.sh", []byte(randomTraining), 0o644); err != nil {
		r.t.Fatal(err)
	}
	first := in(ann, "yolo")
	first.must(`printf '/data\n/out\n' >.gitignore; ` + commit + `; mkdir data; echo ann >data/labels
		rc init; rc volume add data --on box --ro; rc volume add out --outputs
		` + commit + `; git tag old; echo new >README; ` + commit + `; git tag new; git worktree add -q --detach ../exp`)
	bob.must("git clone -q " + first.home)
	r.checkouts = []*checkout{r.newCheckout(first, "ann"), r.newCheckout(in(ann, "exp"), "exp"), r.newCheckout(in(bob, "yolo"), "bob")}
	for _, k := range r.checkouts[1:] {
		k.fails("rc run true", "rc volume add")
		k.must("mkdir data; echo " + k.name + " >data/labels; rc volume add --on box")
		k.synced = []string{r.localData(k)}
	}
}

func (r *volumeTrial) newCheckout(u colleague, name string) *checkout {
	k := &checkout{
		colleague: u, name: name, twin: colleague{u.c, r.t.TempDir(), u.env}, host: "box",
		own: map[string]string{}, edited: map[string]bool{}, spared: map[string]string{}, told: map[string]string{},
		listedWeights: map[string]bool{},
	}
	k.twin.must("mkdir out; ln -s " + k.home + "/data data; cp " + k.home + "/train.sh .")
	k.synced = []string{r.localData(k)}
	return k
}

func (r *volumeTrial) switchBranch(k *checkout) {
	r.must(k, "git checkout -q -B work-"+k.name+" "+pickOne(r.rand, []string{"old", "new"}))
}

func (r *volumeTrial) clearCache(k *checkout) { r.must(k, `rm -rf "$HOME/.cache"`) }

func (r *volumeTrial) renameProject(k *checkout) {
	renamed := k.beside(r.nextTag(k))
	r.must(k, fmt.Sprintf("mv %s %s; cd %[2]s; git worktree repair", k.home, renamed.home))
	k.colleague = renamed
	k.twin.must("ln -sfn " + k.home + "/data data")
}

// copyProject copies a checkout and gives the copy its own volumes. The copy replaces the previous
// one in the trial, so that each checkout still takes part in many steps.
func (r *volumeTrial) copyProject(from *checkout) {
	const originals = 3
	if from.name == "exp" { // git does not support copies of a worktree
		from = r.checkouts[0]
	}
	u := from.beside("copy-" + r.nextTag(from))
	// With the original's list of worktrees, "git worktree repair" in the copy would take them over.
	r.must(from, fmt.Sprintf("cp -a . %s; rm -rf %[1]s/.git/worktrees", u.home))
	k := r.newCheckout(u, "dup")
	k.own = maps.Clone(from.own)
	r.checkouts = append(r.checkouts[:originals], k)

	k.fails("rc run true", "rc volume add")
	stderr := r.must(k, "rc volume add --on box")
	k.spared = r.firstLines(k.home, "out")
	k.twin.must("if test -d " + k.home + "/out; then cp -r " + k.home + "/out .; fi")
	// If a checkpoint's configuration is here without its weights, rc must not upload it to the new
	// volume, where it would look like a checkpoint.
	for name, line := range k.spared {
		dir := path.Dir(name)
		model := modelIn(k.spared, dir)
		isReport := slices.Contains(outputNames, strings.TrimPrefix(name, "out/"))
		if model.config == "" || model.weights != "" || isReport {
			continue
		}
		if regexp.MustCompile(strconv.Quote(dir) + `.* weights`).MatchString(stderr) {
			k.twin.must("rm " + name)
			k.told[name] = line
		} else if from.listedWeights[dir] {
			r.t.Fatalf("step %d: rc volume add did not say that %s lacks its weights", r.step, dir)
		}
	}
	r.look(k)
}
