package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rcd/wire"
)

// project is a directory for --sync. Its script t.sh prints the number of the edit and the checksum of the
// file data.
type project struct {
	t   *testing.T
	dir string
	sum string // of data
}

// newProject returns a project whose data has a size, and contents that no other has.
func newProject(t *testing.T, size int64) *project {
	t.Helper()
	p := &project{t: t, dir: t.TempDir()}
	p.sum = bulk(t, filepath.Join(p.dir, "data"), size)
	p.edit(0)
	return p
}

// edit rewrites the script, and returns what it prints.
func (p *project) edit(n int) string {
	p.t.Helper()
	script := fmt.Sprintf("echo edit %02d $(sha256sum < data); echo result > t.sh.out\n", n)
	if err := os.WriteFile(filepath.Join(p.dir, "t.sh"), []byte(script), 0o644); err != nil {
		p.t.Fatal(err)
	}
	return p.prints(n)
}

func (p *project) prints(edit int) string { return fmt.Sprintf("edit %02d %s -\n", edit, p.sum) }

// run returns the arguments of rc that run the script, with more flags.
func (p *project) run(flags ...string) []string {
	return slices.Concat([]string{"run", "-n", "--sync", p.dir}, flags, []string{"--", "sh", "t.sh"})
}

// job returns a job as the leader has it.
func (c *Cluster) job(id string) wire.Job {
	c.t.Helper()
	var view wire.JobView
	c.Eventually("job "+id, func() error { return c.read(c.Leader(), "/v1/jobs/"+id, &view) })
	return view.Job
}

// wantOutput runs rc, which must succeed with this output, and returns its stderr.
func (c *Cluster) wantOutput(want string, args ...string) string {
	c.t.Helper()
	out, stderr, code := c.exitOf("", args...)
	if out != want || code != 0 {
		c.t.Errorf("rc %s: exit code %d, printed %q, want %q\n%s", strings.Join(args, " "), code, out, want, stderr)
	}
	return stderr
}

func TestQueuedJobsRunTheirOwnEditsWithoutClientAndLeader(t *testing.T) {
	t.Parallel()
	const edits = 10
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	c.AddHost("far", 2)
	p := newProject(t, 1_500_000)
	eve := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", "eve", "--secret"))
	hold := c.submit("hold", "box:gpu0", "--ttl", "10m", "--reason", "busy", "--detach")
	c.wantOutput(p.prints(0), p.run("--in", hold)...)

	var jobs []string
	for n := range edits - 1 {
		p.edit(n)
		jobs = append(jobs, c.submit(p.run("-d", "box:gpu0", "--detach")...))
	}
	p.edit(edits - 1)
	last := c.follower(t.Context(), t, p.run("-d", "box:gpu0")...)
	c.Eventually("the last job in the queue", func() error {
		var state wire.State
		if err := c.read(c.Leader(), "/v1/state", &state); err != nil || len(state.Queued) != edits {
			return fmt.Errorf("%d jobs, %v", len(state.Queued), err)
		}
		jobs = append(jobs, state.Queued[edits-1].ID)
		return nil
	})
	if err := last.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	leader := c.Leader()
	leader.End(syscall.SIGKILL)
	for _, dir := range []string{leader.DataDir, p.dir} {
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
	}

	c.MustRC("release", hold)
	for n, job := range jobs {
		c.wantOutput(p.prints(n), "logs", "-f", job)
	}

	// The job has written a file into its directory, which is not a part of what it started with.
	p.dir = filepath.Join(t.TempDir(), "back")
	c.MustRC("cp", jobs[3]+":@sync", p.dir)
	if files, err := os.ReadDir(p.dir); err != nil || len(files) != 2 {
		t.Errorf("the files of %s are %v, %v", jobs[3], files, err)
	}
	out := strings.SplitAfter(c.MustRC(p.run("--hosts", "2", "--gpus", "1")...), "\n")
	slices.Sort(out)
	if strings.Join(out, "") != "0: "+p.prints(3)+"1: "+p.prints(3) {
		t.Errorf("two hosts printed %q", out)
	}
	c.wantPrivateFiles(t, jobs[3], eve)
}

// wantPrivateFiles checks that the token of another user can neither read nor run the files of a job.
func (c *Cluster) wantPrivateFiles(t *testing.T, job, token string) {
	t.Helper()
	into := filepath.Join(t.TempDir(), "copy")
	cmd, _, stderr := c.RC(t.Context(), "cp", job+":@sync", into)
	cmd.Env = c.Env(token)
	err := cmd.Run()
	if files, _ := os.ReadDir(into); err == nil || len(files) > 0 {
		t.Errorf("another user copied %v: %v\n%s", files, err, stderr)
	}
	b := c.job(job).Bundle
	submit := fmt.Sprintf(`{"device_id": "box:gpu0", "submitter": "ann", "command": ["cat", "t.sh"], "bundle": {"id": %q, "files": %d, "bytes": %d}}`, b.ID, b.Files, b.Bytes)
	for _, r := range []struct {
		method, path, body string
		want               int
	}{
		{http.MethodGet, "/v1/jobs/" + job + "/bundle/" + b.ID + "?submitter=ann", "", http.StatusForbidden},
		{http.MethodPost, "/v1/jobs", submit, http.StatusConflict},
	} {
		request, err := http.NewRequestWithContext(t.Context(), r.method, c.Leader().URL+r.path, strings.NewReader(r.body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode != r.want {
			t.Errorf("%s %s of another user: status %d, want %d", r.method, r.path, response.StatusCode, r.want)
		}
	}
}
