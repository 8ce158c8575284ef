package e2e

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// copies runs rc cp into a new directory, as says does. want has the files that must arrive, as words "path=contents".
func (c *Cluster) copies(t *testing.T, code int, messages []string, want string, args ...string) {
	t.Helper()
	to := t.TempDir()
	c.says(t, code, messages, append(append([]string{"cp"}, args...), to)...)
	var got []string
	err := fs.WalkDir(os.DirFS(to), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(to, name))
		got = append(got, name+"="+strings.TrimSpace(string(data)))
		return err
	})
	if err != nil || strings.Join(got, " ") != want {
		t.Errorf("rc cp %q has copied %q, want %q: %v", args, got, want, err)
	}
}

// waitStored waits until the controllers have results of each job; with complete, all that it has written.
func (c *Cluster) waitStored(complete bool, ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		c.Eventually("stored results of "+id, func() error {
			if w := c.job(id).Work; w == nil || w.Stored == nil || (complete && !w.Stored.Complete) {
				return errors.New("none yet")
			}
			return nil
		})
	}
}

func TestCopyReadsFromTheControllersWhatNoHostProvides(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 2)
	code := t.TempDir()
	if err := os.Rename(dirWith(t, "input", "in"), filepath.Join(code, "src")); err != nil {
		t.Fatal(err)
	}
	run := func(script string, flags ...string) string {
		return c.submit(append(append([]string{"run", "-n", "--detach", "-d", "far:gpu0", "--sync", code}, flags...), "--", "sh", "-c", script)...)
	}
	bobs := run("mkdir out; echo a > out/a.pt; echo b > out/b.txt; echo top > ../top", "--as", "bob", "--cwd", "src", "--results", ".")
	stored := run("echo {n} > f", "--each", "n=1-2", "--results", "f") // j-2 and j-3
	unstored := run("echo {n} > f", "--each", "n=1-5")
	deleted := run("echo 1 > f", "--results", "f")
	saved := run("echo 1 > f; "+bin.RC+" save; echo 2 > f; exec sleep 1000", "--results", "f")
	c.waitStored(true, bobs, "j-2", "j-3", deleted)
	c.waitStored(false, saved)

	// The host has more than the results, and comes first. Its name is enough.
	c.copies(t, 0, nil, "input=in", "--as", "bob", bobs+":input")
	c.copies(t, 0, nil, "f=1", "far:"+c.job(deleted).Directory+"/f")
	if err := os.RemoveAll(far.Path(c.job(deleted).Directory)); err != nil {
		t.Fatal(err)
	}
	c.copies(t, 0, []string{"no longer has the directory", "copying the stored results"}, "f=1", deleted+":f")
	c.copies(t, 3, []string{"no longer has the directory", "is not among the stored results"}, "", deleted+":typo")

	// The controllers have not noticed yet that the host is gone.
	c.loseHostsQuickly()
	c.PowerOff(far)
	c.copies(t, 0, []string{"j-2, j-3: host far", "copying the stored results"}, "j-2/f=1 j-3/f=2", stored+":f")
	c.copies(t, 125, []string{"host far is unreachable", "try again when the host is back"}, "", unstored+":f")

	c.UntilRC("retire", "--host", "far", "--yes")
	retired := []string{"host far was retired; copying the stored results"}
	c.copies(t, 0, retired, "out/a.pt=a out/b.txt=b", "--as", "bob", bobs+":out")
	c.copies(t, 0, retired, "a.pt=a top=top", "--as", "bob", bobs+":out/*.pt", bobs+":../top")
	c.copies(t, 3, []string{"is not among the stored results"}, "", "--as", "bob", bobs+":input")
	c.copies(t, 77, nil, "", bobs+":out")
	c.copies(t, 0, []string{" ago, in attempt 1", "later changes are missing"}, "f=1", saved+":f")
	if out := c.MustRC("cp", "-o", "json", saved+":f", t.TempDir()); !strings.Contains(out, `"warnings":["host far was retired`) {
		t.Errorf("the final object does not say that the version is not final: %s", out)
	}
	c.copies(t, 125, []string{"host far was retired, and the controllers have no results"}, "", unstored+":f")
	c.says(t, 125, []string{"host far was retired"}, "files", unstored)
}

func TestCopyFetchesAllRanksAndTheLastAttempt(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 2)
	const shards = `mkdir c; echo $NODE_RANK > c/shard$NODE_RANK; echo $NODE_RANK > c/both; [ $NODE_RANK = 0 ] || echo changed > input`
	run := []string{"run", "-n", "--detach", "--hosts", "2", "--gpus", "1", "--sync", dirWith(t, "input", "submitted")}
	id := c.submit(append(run, "--results", ".", "--", "sh", "-c", shards)...)
	c.waitStored(true, id)
	const all = "c/both=0 c/shard0=0 c/shard1=1 input=changed"
	c.copies(t, 0, nil, all, id+":.")
	c.copies(t, 0, nil, "shard0=0 shard1=1", id+":c/shard*")
	c.copies(t, 0, nil, "input=changed shard0=0 shard1=1", id+":c/shard0", id+":c/shard1", id+":input")
	c.copies(t, 3, nil, "", id+":typo")
	c.copies(t, 0, nil, "c/both=1 c/shard1=1", "j-2:c")

	const lost = "no longer has the directory"
	unstored := c.submit(append(run, "--", "sh", "-c", shards)...)
	c.MustRC("wait", unstored)
	for _, job := range []string{id, unstored} {
		for _, host := range c.Hosts {
			if dir := host.Path(c.job(job).Directory); hasFile(dir, "c/shard0") {
				if err := os.RemoveAll(dir); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	c.copies(t, 0, []string{lost, "copying the stored results"}, all, id+":.")
	for _, host := range c.Hosts {
		if err := os.RemoveAll(host.Path(c.job("j-2").Directory)); err != nil {
			t.Fatal(err)
		}
	}
	c.copies(t, 0, []string{lost, "2 ranks are read from the controllers"}, all, id+":.")
	c.copies(t, 125, []string{"the files of one rank are missing"}, "c/both=1 c/shard1=1", unstored+":c")

	// A member of an array waits again, for its drained host, and is cancelled there.
	array := c.submit("run", "-n", "--detach", "-d", "far:gpu0", "--sync", dirWith(t, "input", ""), "--each", "n=7", "--", "sh", "-c", "echo {n} > f; echo written; exec sleep 1000")
	member := "j" + array[1:]
	c.Eventually("the file of "+member, func() error {
		if out, _, _ := c.exitOf("", "logs", member); out != "written\n" {
			return errors.New("not yet")
		}
		return nil
	})
	c.MustRC("drain", "far", "--detach")
	c.MustRC("requeue", member)
	c.state(member, "queued")
	for range 2 {
		c.copies(t, 0, nil, "f=7", member+":f")
		c.copies(t, 0, nil, member+"/f=7", array+":f")
		c.exitOf("", "kill", member)
	}
	c.state(member, "killed")
}

func hasFile(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}
