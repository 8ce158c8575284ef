package e2e

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/agent/proc"
	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
)

// demo is scripts/demo with a command of its user.
type demo struct {
	*exec.Cmd
	t        *testing.T
	programs string // the first directory in PATH
	temp     string // TMPDIR
	messages string // the file that receives stderr
}

// newDemo prepares the demo in an empty directory. Its go copies the programs under test, because
// TestDemoRuns checks the build.
func newDemo(t *testing.T, command ...string) *demo {
	t.Helper()
	script, err := filepath.Abs(filepath.Join(root, "scripts/demo"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	d := &demo{Cmd: exec.CommandContext(ctx, script, command...), t: t, programs: t.TempDir(), temp: t.TempDir()}
	d.Cancel = func() error { return d.Process.Signal(syscall.SIGTERM) }
	d.Dir = filepath.Join(t.TempDir(), "my project")
	d.messages = filepath.Join(t.TempDir(), "stderr")
	stderr, err := os.Create(d.messages)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if d.Process != nil && d.ProcessState == nil {
			_ = d.Wait() // the end of the test has cancelled it
		}
		_ = stderr.Close()
	})
	if err := os.Mkdir(d.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	d.Stderr = stderr
	d.Env = []string{"PATH=" + d.programs + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "TMPDIR=" + d.temp}
	d.write(filepath.Join(d.programs, "go"), fmt.Sprintf(`[ "$1" = build ] || exit 0; while [ "$1" != -o ]; do shift; done; mkdir "$2" && cp '%s' '%s' "$2"`, bin.RC, bin.RCD))
	return d
}

// write creates a shell script.
func (d *demo) write(path, script string) {
	d.t.Helper()
	if err := exe.Write(path, "#!/bin/sh\n"+script+"\n"); err != nil {
		d.t.Fatal(err)
	}
}

// start starts the demo, and returns its stdout.
func (d *demo) start() *bufio.Reader {
	d.t.Helper()
	stdout, err := d.StdoutPipe()
	if err == nil {
		err = d.Start()
	}
	if err != nil {
		d.t.Fatal(err)
	}
	return bufio.NewReader(stdout)
}

func (d *demo) printed() string {
	text, _ := os.ReadFile(d.messages)
	return string(text)
}

// finish checks the rest of stdout, the exit code, a message, and that no process or file is left.
func (d *demo) finish(stdout io.Reader, rest string, code int, message string) {
	d.t.Helper()
	got, err := io.ReadAll(stdout)
	if err != nil || string(got) != rest {
		d.t.Errorf("stdout ends with %q, want %q: %v", got, rest, err)
	}
	err = d.Wait()
	if d.ProcessState.ExitCode() != code || !strings.Contains(d.printed(), message) {
		d.t.Errorf("%v, want exit code %d and %q:\n%s", err, code, message, d.printed())
	}
	if files, err := os.ReadDir(d.temp); err != nil || len(files) > 0 {
		d.t.Errorf("files are left: %v, %v", files, err)
	}
	processes, err := proc.List()
	if err != nil {
		d.t.Fatal(err)
	}
	for _, p := range processes {
		line, _ := proc.CommandLine(p.PID)
		env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.PID))
		if bytes.Contains(append(line, env...), []byte(d.temp)) {
			d.t.Errorf("process %d is left: %q", p.PID, line)
		}
	}
}

func TestDemoRunsACommandAsTheShellOfItsUserWould(t *testing.T) {
	t.Parallel()
	d := newDemo(t, "python3", "./train it", "two  words", "", "$HOME")
	d.write(filepath.Join(d.programs, "python3"), `exec /bin/sh "$@"`) // as in a virtual environment
	d.write(filepath.Join(d.Dir, "train it"), `printf '[%s]' "$@" "$work" "$CUDA_VISIBLE_DEVICES" "$RC_DEVICE" "$RC_TOKEN"; echo
read -r line; echo "$line"; echo warning >&2; echo saved > model.pt; exit 3`)
	d.Env = append(d.Env, "work=it's mine", "CUDA_VISIBLE_DEVICES=5", "RC_CONTEXT=other", "RC_TOKEN=of-another-cluster")
	stdin, err := d.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout := d.start()
	// The job waits for its input, so this line arrives while it runs.
	if line, _ := stdout.ReadString('\n'); line != "[two  words][][$HOME][it's mine][5][dev:gpu0][]\n" {
		t.Fatalf("the first line is %q\n%s", line, d.printed())
	}
	await.NoError(t, "kill of the leader", func() error {
		if !strings.Contains(d.printed(), "kill -9 the leader") {
			return fmt.Errorf("the demo has printed\n%s", d.printed())
		}
		return nil
	})
	if _, err := io.WriteString(stdin, "continue\n"); err != nil {
		t.Fatal(err)
	}
	d.finish(stdout, "continue\n", 3, "the job was running when the leader was killed")
	killed := regexp.MustCompile(`kill -9 the leader (c\d)`).FindStringSubmatch(d.printed())[1]
	leader := regexp.MustCompile(`(?m)^(c\d) +yes`).FindStringSubmatch(d.printed())
	if leader == nil || leader[1] == killed || !strings.Contains(d.printed(), "warning\n") {
		t.Errorf("no new leader, or no stderr of the job:\n%s", d.printed())
	}
	if text, err := os.ReadFile(filepath.Join(d.Dir, "model.pt")); string(text) != "saved\n" {
		t.Errorf("the result is %q: %v", text, err)
	}
}

func TestDemoReportsAJobThatEndedBeforeTheLeader(t *testing.T) {
	t.Parallel()
	d := newDemo(t, "sh", "-c", `test -z "${CUDA_VISIBLE_DEVICES+set}"`)
	// The demo needs awk to find the leader. This one waits for the end of the job.
	d.write(filepath.Join(d.programs, "awk"), `while [ -e "/proc/$(cat "$TMPDIR"/*/job.pid)" ]; do sleep 0.05; done; PATH=${PATH#*:} exec awk "$@"`)
	d.finish(d.start(), "", 0, "the job finished before the leader was killed")
}

func TestDemoStopsEverythingAtCtrlC(t *testing.T) {
	t.Parallel()
	d := newDemo(t, "sh", "-c", `trap 'echo stopped; exit' TERM; sleep 600 & echo started; wait`)
	keyboard := NewKeyboard(t, 80, 24)
	keyboard.Join(d.Cmd)
	stdout := d.start()
	if line, _ := stdout.ReadString('\n'); line != "started\n" {
		t.Fatalf("the first line is %q\n%s", line, d.printed())
	}
	if _, err := keyboard.WriteString("\x03"); err != nil {
		t.Fatal(err)
	}
	d.finish(stdout, "stopped\n", 130, "stop the job and the cluster")
}

func TestDemoNamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	t.Run("the program", func(t *testing.T) {
		d := newDemo(t, "no-such-program")
		d.finish(d.start(), "", 127, `"no-such-program" was not found`)
	})
	t.Run("the permission", func(t *testing.T) {
		d := newDemo(t, "./train.py")
		if err := os.WriteFile(filepath.Join(d.Dir, "train.py"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		d.finish(d.start(), "", 126, "not an executable file")
	})
	t.Run("Linux", func(t *testing.T) {
		d := newDemo(t)
		d.write(filepath.Join(d.programs, "uname"), "echo Darwin")
		d.finish(d.start(), "", 1, "needs Linux")
	})
	t.Run("Go", func(t *testing.T) {
		d, path := newDemo(t), t.TempDir()
		for _, name := range []string{"bash", "uname"} {
			found, err := exec.LookPath(name)
			if err == nil {
				err = os.Symlink(found, filepath.Join(path, name))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		d.Env = append(d.Env, "PATH="+path)
		d.finish(d.start(), "", 1, "Go is not installed")
	})
}
