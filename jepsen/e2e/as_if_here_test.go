package e2e

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// debianPython finds the packages of the system, such as python3-tqdm.
const debianPython = "/usr/bin/python3"

// onScreen runs a command with a terminal as its stdin, stdout and stderr. It returns what the command
// has sent there, and its exit code.
func onScreen(t *testing.T, cmd *exec.Cmd) (string, int) {
	t.Helper()
	k := NewKeyboard(t, 80, 24)
	k.Join(cmd)
	cmd.Stdout, cmd.Stderr = k.far, k.far
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = k.far.Close()
	shown, _ := io.ReadAll(k.File) // it ends with EIO
	_ = cmd.Wait()
	return string(shown), cmd.ProcessState.ExitCode()
}

// stateOf describes each entry below a directory with its mode and contents, and then the files in the
// order of their times.
func stateOf(t *testing.T, dir string) string {
	t.Helper()
	var text strings.Builder
	var files []string
	times := map[string]time.Time{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		contents, _ := os.Readlink(filepath.Join(dir, name))
		if e.Type().IsRegular() {
			data, _ := os.ReadFile(filepath.Join(dir, name))
			contents = string(data)
		}
		fmt.Fprintf(&text, "%v %q %q\n", info.Mode(), name, contents)
		if !e.IsDir() || strings.HasPrefix(name, "checkpoint-") {
			files, times[name] = append(files, name), info.ModTime().Truncate(0)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	// A directory and its only file are written at the same moment.
	files = slices.DeleteFunc(files, func(name string) bool { return strings.HasPrefix(filepath.Dir(name), "checkpoint-") })
	slices.SortStableFunc(files, func(a, b string) int { return times[a].Compare(times[b]) })
	return fmt.Sprintf("%sby time: %q", &text, files)
}

// messageOfRc matches a line of rc, its next steps, and a line of progress that it has erased.
var messageOfRc = regexp.MustCompile(`(\r\x1b\[K[^\r\n]*?)*(\r\x1b\[K)?rc: [^\n]*\n(    [A-Z][^\n]*\n)*`)

func TestAJobBehavesAsIfItHadRunHere(t *testing.T) {
	t.Parallel()
	if err := exec.Command(debianPython, "-c", "import tqdm").Run(); err != nil {
		t.Skip("python3-tqdm is not installed")
	}
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	const prelude = `import os, sys, time
os.umask(0o022)
def write(name, text, mode="w"):
    time.sleep(0.02) # more than a step of the clock of files
    with open(name, mode) as f: f.write(text)
`
	for name, program := range map[string]string{
		"tqdm": `from tqdm import tqdm
for epoch in range(30):
    for _ in tqdm(range(3), ncols=40, ascii=True, mininterval=0, bar_format="{desc} {bar} {n}/{total}", desc=f"epoch {epoch}"): pass
    print("accuracy", epoch / 30)
write("loss.png", "plot")`,
		"failure": `write("partial.csv", "1,2")
for i in range(200): print(i, file=[sys.stdout, sys.stderr][i % 2])
sys.excepthook = lambda kind, value, trace: print(kind.__name__, value, file=sys.stderr)
raise ValueError("loss is NaN")`,
		"files": `for step in (500, 1000, 1500):
    os.mkdir(f"checkpoint-{step}")
    write(f"checkpoint-{step}/weights", str(step))
time.sleep(0.02)
os.symlink("checkpoint-1500", "latest")
write("data.txt", " appended", "a")
write("run.sh", "true"); os.chmod("run.sh", 0o755)
os.mkdir("private", 0o700); write("private/key", "k"); os.chmod("private/key", 0o600)
os.mkdir("empty")
write("lr=0.1 größe.txt", "")
sys.exit(3)`,
	} {
		t.Run(name, func(t *testing.T) {
			var results [2]string
			for i, prefix := range [][]string{nil, {bin.RC, "run", "--sync", ".", "--fetch", "--"}} {
				d := c.desk(t)
				for age, file := range [][2]string{{"data.txt", "sent"}, {"main.py", prelude + program}} {
					d.write(file[0], file[1])
					if err := os.Chtimes(filepath.Join(d.dir, file[0]), time.Time{}, time.Unix(int64(1+age), 0)); err != nil {
						t.Fatal(err)
					}
				}
				words := append(prefix, debianPython, "main.py")
				cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
				cmd.Dir, cmd.Env = d.dir, c.Env(AdminToken)
				shown, code := onScreen(t, cmd)
				results[i] = fmt.Sprintf("%q\nexit code %d\n%s", messageOfRc.ReplaceAllString(shown, ""), code, stateOf(t, d.dir))
			}
			if results[0] != results[1] {
				t.Errorf("here:\n%s\n\nthrough rc:\n%s", results[0], results[1])
			}
		})
	}

	t.Run("a last line without an end stays", func(t *testing.T) {
		for _, flag := range []string{"--fetch", "--no-fetch", "--tty"} {
			cmd, _, _ := c.RC(t.Context(), "run", "--sync", t.TempDir(), flag, "--", "sh", "-c", "printf 0.93; touch plot")
			if shown, _ := onScreen(t, cmd); !strings.Contains(shown, "0.93\r\n") {
				t.Errorf("with %s, the terminal shows %q", flag, shown)
			}
		}
	})

	t.Run("without --fetch, one line names the files", func(t *testing.T) {
		for script, want := range map[string]bool{"echo 1 > a; echo 2 > b": true, "true": false} {
			var shown string
			// A busy machine can need more than the time for which rc waits for the figures.
			c.Eventually("a run whose figures arrive in time", func() error {
				cmd, _, _ := c.RC(t.Context(), "run", "--sync", t.TempDir(), "--", "sh", "-c", script)
				if shown, _ = onScreen(t, cmd); strings.Contains(shown, "may have written files") {
					return fmt.Errorf("the terminal shows %q", shown)
				}
				return nil
			})
			if strings.Contains(shown, "wrote 2 files (4 B)\r\n    Fetch: rc fetch j-") != want {
				t.Errorf("after %q, the terminal shows:\n%s", script, shown)
			}
		}
	})
}
