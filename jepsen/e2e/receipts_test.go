package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rcd/model"
)

// waitFetched waits until the directories that a host has marked as fetched are those of ids.
func (c *Cluster) waitFetched(host *Proc, ids ...string) {
	c.t.Helper()
	slices.Sort(ids)
	c.Eventually("the receipts", func() error {
		dirs, err := filepath.Glob(host.DataDir + "/files/j-*")
		var got []string
		for _, dir := range dirs {
			var origin struct{ Fetched string }
			data, _ := os.ReadFile(filepath.Join(filepath.Dir(dir), "."+filepath.Base(dir)))
			if json.Unmarshal(data, &origin) == nil && origin.Fetched != "" {
				got = append(got, filepath.Base(dir))
			}
		}
		if !slices.Equal(got, ids) {
			return fmt.Errorf("%v are fetched, want %v", got, ids)
		}
		return err
	})
}

func TestEveryCompleteDownloadCountsAsAFetch(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	u := c.inProject("ann")
	run := func(flags, end string) string {
		const script = "mkdir -p out; echo $RC_JOB_ID >out/a; echo b >out/b; ln -sf a out/link; "
		return u.must("id=$(rc run --detach --no-mirror --sync . " + flags + " sh -c '" + script + end + "'); rc wait $id >&2 || true; echo $id")
	}
	var fetched []string
	for _, d := range []struct {
		flags, end, download string
		complete             bool
	}{
		{download: "rc fetch ID out/a"},
		{download: "rc cp ID:out/a ID:out/b ../ID"},
		{download: "rc cp ID:out/a ID:out/b ID:out/link -"},
		{download: "rc cp ID:out ../ID", end: "echo c >rest"},
		{download: "rc cp ID:out ../ID", end: "echo c >rest", flags: "--results out", complete: true},
		{download: "rc cp ID:. ../ID", end: "mkdir __pycache__; touch __pycache__/a", complete: true},
		{download: "rc cp ID:model.pt ../ID.pt", end: "mv out/a model.pt; rm -r out", complete: true},
		{download: "rc fetch ID", end: "false", complete: true},
		{download: "rc fetch ID out/a; rc fetch ID out/b out/link", complete: true},
	} {
		id := run(d.flags, d.end)
		u.must(strings.ReplaceAll(d.download, "ID", id))
		if d.complete {
			fetched = append(fetched, id)
		}
	}
	// The second job's files overwrite those of the first.
	earlier, later := run("", ""), run("", "")
	u.must("rc cp " + earlier + ":out " + later + ":out ../both")
	fetched = append(fetched, later)
	number, _ := model.ParseJobID(later)
	if want := model.JobID(number + 3); run("", "") != want {
		t.Errorf("the job after two copies is not %s, so a copy has started a second transfer job", want)
	}
	first := "j" + run("--each n=1,2", "touch out/{n}")[1:]
	u.must("rc fetch a" + first[1:] + " out/a out/b out/link out/1")
	c.waitFetched(c.Agent, append(fetched, first)...)
}

func TestAHostLearnsOfADownloadThatItMissed(t *testing.T) {
	t.Parallel()
	t.Run("fetch", func(t *testing.T) { testMissedDownload(t, "rc fetch ID") })
	t.Run("cp", func(t *testing.T) { testMissedDownload(t, "rc cp ID:out ../copy") })
}

func testMissedDownload(t *testing.T, download string) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 1)
	u := c.inProject("ann")
	id := u.must("rc run --detach --no-mirror --sync . --hosts 2 --results out sh -c 'mkdir -p out; echo 1 >out/shard$NODE_RANK'")
	u.must("rc wait " + id)
	c.waitStored(true, id)
	far.End(syscall.SIGTERM)
	u.must(strings.ReplaceAll(download, "ID", id))
	c.waitFetched(c.Agent, id)
	far.Start(t)
	c.waitFetched(far, id)
}
