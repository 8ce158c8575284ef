package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/wire"
)

// says runs rc, which must exit with a code and print each message once to stderr. It returns stdout.
func (c *Cluster) says(t *testing.T, code int, messages []string, args ...string) string {
	t.Helper()
	out, stderr, got := c.exitOf("", args...)
	t.Logf("rc %q:\n%s", args, stderr)
	if got != code {
		t.Fatalf("rc %q: exit code %d, want %d", args, got, code)
	}
	for _, m := range messages {
		if n := strings.Count(stderr, m); n != 1 {
			t.Errorf("rc %q: printed %q %d times, want once", args, m, n)
		}
	}
	return out
}

// dirWith returns a new directory with one file.
func dirWith(t *testing.T, name, content string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestCommandsReportReplacedFilesOutsideOfTheOutput(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 1)
	c.says(t, 3, []string{"rc fetch j-1"}, "run", "-n", "-d", "box:gpu0", "--results", "./out/", "--", "sh", "-c", "mkdir out; echo new > out/f; exit 3")

	// The working directory comes from the source.
	note := []string{"replaced 1 file"}
	dir := t.TempDir()
	if err := os.Rename(dirWith(t, "f", "old\n"), filepath.Join(dir, "out")); err != nil {
		t.Fatal(err)
	}
	from := []string{"run", "-n", "-d", "far:gpu0", "--sync", dir, "--from", "j-1", "--after-any", "j-1", "--cwd", "out"}
	if out := c.says(t, 0, note, append(from, "--", "cat", "f")...); out != "new\n" {
		t.Errorf("the job printed %q, want the result of its source", out)
	}
	id := c.lastJob().ID
	for _, args := range [][]string{{"logs"}, {"logs", "-f"}, {"attach"}, {"again"}} {
		if out := c.says(t, 0, note, append(args, id)...); out != "new\n" {
			t.Errorf("rc %q printed %q, want only the output of the job", args, out)
		}
	}
	c.says(t, 0, note, "wait", id)
	if out := c.MustRC("describe", id); !strings.Contains(out, note[0]) {
		t.Errorf("rc describe lacks the note:\n%s", out)
	}
	var final struct{ Work wire.Work }
	_, stderr, _ := c.exitOf("", "again", id, "-o", "json")
	if err := json.Unmarshal([]byte(stderr), &final); err != nil || len(final.Work.Notes) != 1 {
		t.Errorf("the final object is %s, error %v; want one note", stderr, err)
	}
	c.says(t, 0, []string{"and 2 others", "Fetch: rc fetch a-"}, append(from, "--results", "out", "--each", "n=1-3", "--env", "N={n}", "--", "touch", "g")...)

	// rc mcp has the token of a client, and can repeat only the jobs of that token.
	asClient := func(args ...string) string {
		cmd, _, stderr := c.RC(t.Context(), append([]string{"run", "-n", "--gpus", "1"}, args...)...)
		cmd.Env = c.Env(ClientToken)
		if cmd.Run() != nil {
			t.Fatalf("rc run %q: %s", args, stderr)
		}
		return c.lastJob().ID
	}
	source := asClient("--results", "out", "--", "sh", "-c", "mkdir out; echo new > out/f")
	id = asClient("--sync", dir, "--from", source, "--", "true")
	startAgent(t, c).must(note[0], "again", `{"job":%q,"max_runtime":"1m","wait":120}`, id)
}

func TestTheHintFetchesResultsAndALinkGetsAWarning(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	dir := t.TempDir()
	if err := os.Rename(dirWith(t, "code", "1"), filepath.Join(dir, "src")); err != nil {
		t.Fatal(err)
	}
	id := c.submit("run", "-n", "--detach", "--sync", dir, "--cwd", "src", "--results", "src/latest", "--results", "out", "--results", "unwritten",
		"--", "sh", "-c", "echo 2 > ../out; ln -s code latest")
	c.MustRC("run", "-n", "--from", id, "--", "true") // it waits for the upload
	c.says(t, 0, []string{"Fetch: rc fetch j-1\n", `"src/latest" is a link to "code"`}, "wait", id)
	c.MustRC("fetch", id)
	wantTree(t, dir, "out=2 src/code=1 src/latest->code")
	c.copies(t, 0, nil, "out=2 src/code=1 src/latest=1", id+":../")
	if err := os.RemoveAll(c.Hosts[0].Path(c.job(id).Directory)); err != nil {
		t.Fatal(err)
	}
	to := filepath.Join(t.TempDir(), id)
	c.MustRC("cp", id+":../", to)
	if data, err := os.ReadFile(filepath.Join(to, "out")); string(data) != "2\n" {
		t.Errorf("the copy from the controllers has %q, %v; want 2", data, err)
	}
}

func TestSaveStoresTheResultsOfTheJobThatItRunsIn(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.says(t, 0, []string{"stored the results of job j-1: 1 file"}, "run", "-n", "--results", "f", "--", "sh", "-c", "echo 1 > f; "+bin.RC+" save")

	id := c.submit("run", "-n", "--detach", "--sync", dirWith(t, "code", ""), "--", "sh", "-c", "echo 1 > a; exec sleep 1000")
	c.state(id, "running")
	out := c.MustRC("exec", "-n", id, "--", "sh", "-c", "until [ -s a ]; do sleep 0.1; done; echo 2 > b; "+bin.RC+" save -o json")
	var final struct {
		JobID string `json:"job_id"`
		Work  wire.Work
	}
	if err := json.Unmarshal([]byte(out), &final); err != nil || final.JobID != id || final.Work.Stored == nil || final.Work.Stored.Files != 2 {
		t.Errorf("a command inside job %s printed %s, error %v; want its 2 files", id, out, err)
	}
	c.MustRC("kill", id)

	log := filepath.Join(c.SharedDir(), "log")
	c.says(t, 0, []string{"its results are stored"}, "sbatch", "--wait", "--gpus=1", "--results=f", "--output="+log, "--wrap", "true; srun sh -c 'echo 1 > f; "+bin.RC+" save'")
	if line := c.line(log); !strings.Contains(line, "stored the results") {
		t.Errorf("rc save in a step printed %q", line)
	}
	c.says(t, 125, []string{"--sync or --results"}, "run", "-n", "--", bin.RC, "save")
}

func TestTheAdviceAfterKeepContinuesFromTheCheckpoint(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.says(t, 3, []string{"rc again j-1 --resume --sync "}, "run", "-n", "--keep", "15m", "--sync", dirWith(t, "train", "echo 27 > step; exit 3"), "--", "sh", "train")
	c.MustRC("exec", "-n", "j-1", "--", "sh", "-c", "echo 28 >> step")
	if out := c.says(t, 0, []string{"takes over"}, "again", "j-1", "--resume", "--sync", dirWith(t, "train", "cat step")); out != "27\n28\n" {
		t.Errorf("the corrected job printed %q, want the checkpoint with the change in the hold", out)
	}

	array := c.submit("run", "-n", "--detach", "--each", "n=1-2", "--results", "f", "--", "sh", "-c", "echo {n} >> f; paste -s f; [ $(wc -l < f) = 2 ]")
	c.says(t, 1, nil, "wait", array)
	c.wantRefusal("omit --each or --resume", "again", array, "--resume", "--each", "n=3")
	if out := c.says(t, 0, nil, "again", array, "--failed", "--resume", "-o", "csv"); !strings.Contains(out, "1 1") || !strings.Contains(out, "2 2") {
		t.Errorf("each member must resume its own job:\n%s", out)
	}
}
