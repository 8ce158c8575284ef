package oracle

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/rogpeppe/go-internal/txtar"
)

// The special files of a case.
const (
	recorded    = "recorded"
	differences = "differences"
)

// The hosts of both clusters, and the GPUs of each. scontrol looks up their names, so these are one that does not resolve
// and one that does, neither of which causes a DNS request.
const (
	firstHost  = "box.onion"
	secondHost = "localhost"
	gpus       = 8
)

// caseLimit ends a case that hangs. The slowest one needs two minutes.
const caseLimit = 5 * time.Minute

// testCase is one file of testdata.
type testCase struct {
	path string
	*txtar.Archive
}

// eachCase calls test for the cases of a directory in testdata. It does not use t.Parallel, which would allow only
// as many waiting cases as there are CPUs.
func eachCase(t *testing.T, group string, test func(*testing.T, testCase)) {
	paths, err := filepath.Glob(filepath.Join("testdata", group, "*.txtar"))
	if len(paths) == 0 {
		t.Fatalf("no cases in testdata/%s (%v)", group, err)
	}
	var running sync.WaitGroup
	defer running.Wait()
	for _, path := range paths {
		running.Go(func() {
			t.Run(strings.TrimSuffix(filepath.Base(path), ".txtar"), func(t *testing.T) {
				archive, err := txtar.ParseFile(path)
				must(t, err)
				test(t, testCase{path, archive})
			})
		})
		if group == "alone" {
			running.Wait()
		}
	}
}

// file returns the text of a file of the case, or "".
func (c testCase) file(name string) string {
	for _, f := range c.Files {
		if f.Name == name {
			return string(f.Data)
		}
	}
	return ""
}

// run runs the script in an empty directory, and returns its stdout. env selects the cluster.
func (c testCase) run(t *testing.T, dir string, env []string) string {
	dir, err := filepath.EvalSymlinks(dir)
	must(t, err)
	for _, f := range c.Files {
		if f.Name != recorded && f.Name != differences {
			must(t, os.WriteFile(filepath.Join(dir, f.Name), f.Data, 0o600))
		}
	}
	functions, err := filepath.Abs("testdata/functions.sh")
	must(t, err)
	account, err := user.Current()
	must(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), caseLimit)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "bash", "-c", ". \"$FUNCTIONS\"\n"+string(c.Comment)+"\nexit 0")
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &stdout, &stderr
	cmd.Env = slices.Concat(env, []string{"FUNCTIONS=" + functions, "LC_ALL=C",
		"USER=" + account.Username, "RC_SUBMITTER=" + account.Username})
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err = cmd.Run()
	if stderr.Len() > 0 {
		t.Logf("stderr:\n%s", &stderr)
	}
	if err != nil {
		t.Fatalf("the script did not reach its end: %v\n%s", err, &stdout)
	}
	return strings.ReplaceAll(stdout.String(), dir, "$DIR")
}

// record replaces the recorded output in the file of the case.
func (c testCase) record(t *testing.T, output string) {
	c.Files = slices.DeleteFunc(c.Files, func(f txtar.File) bool { return f.Name == recorded })
	c.Files = append(c.Files, txtar.File{Name: recorded, Data: []byte(output)})
	must(t, os.WriteFile(c.path, txtar.Format(c.Archive), 0o644))
}

// withDifferences returns what rc must print. Entries are separated by empty lines. The lines of Slurm in an entry
// must occur exactly once, so that an entry cannot hide more than it states.
func withDifferences(output, entries string) (string, error) {
	if entries == "" {
		return output, nil
	}
	output = "\n" + output
	for entry := range strings.SplitSeq(strings.TrimSpace(entries), "\n\n") {
		lines := map[byte]string{}
		for line := range strings.Lines(entry + "\n") {
			lines[line[0]] += line[1:]
		}
		if n := strings.Count(output, "\n"+lines['-']); n != 1 || lines['#'] == "" {
			return "", fmt.Errorf("this difference needs a reason, and lines that Slurm prints once, not %d times:\n%s", n, entry)
		}
		output = strings.Replace(output, "\n"+lines['-'], "\n"+lines['+'], 1)
	}
	return output[1:], nil
}

func compare(t *testing.T, want, got string) {
	t.Helper()
	if got != want || want == "" {
		t.Errorf("the output is not the recorded one:\n%s", diff.Diff("want", []byte(want), "got", []byte(got)))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestADifferenceReplacesOnlyTheLinesThatItStates(t *testing.T) {
	for entries, want := range map[string]string{
		"# why\n-a\n+x\n+y\n":             "x\ny\nb\nab\nb\n",
		"# why\n-ab\n-b\n\n# why\n-a\n+x": "x\nb\n",
		"-a\n+x\n":                        "",
		"# why\n-b\n+x\n":                 "",
		"# why\n-c\n+x\n":                 "",
		"# why\n+x\n":                     "",
	} {
		if got, err := withDifferences("a\nb\nab\nb\n", entries); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, error %v; want %q", entries, got, err, want)
		}
	}
}
