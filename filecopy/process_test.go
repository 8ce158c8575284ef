package filecopy

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/internal/testing/exe"
	"rcd/internal/testing/tiers"
)

// TestMain runs the tests, or "rcd copy" for them.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "copy" {
		os.Exit(Main())
	}
	os.Exit(tiers.Run(m))
}

// process is a connection to a process.
type process struct {
	io.Reader
	io.WriteCloser
}

// start starts "rcd copy" in dir, as a user who is not root.
func start(t *testing.T, dir string) process {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	// Other users cannot run the test where go test has built it.
	copied := filepath.Join(dir, "rcd")
	if _, err := os.Stat(copied); err != nil {
		if err := exe.Copy(self, copied); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(copied, "copy")
	cmd.Dir, cmd.Stderr, cmd.Env = dir, os.Stderr, []string{"HOME=" + dir}
	if os.Getuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	return process{out, in}
}

// publicDir returns a directory in which every user can write.
func publicDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "filecopy")
	if err == nil {
		err = os.Chmod(dir, 0o777)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func TestWriteProtectedDirectoriesAreUpdated(t *testing.T) {
	there, here := publicDir(t), t.TempDir()
	write(t, here+"/src/shut/f", "f", 0o444)
	write(t, here+"/src/shut/sub/g", "g", 0o644)
	for _, dir := range []string{"/src/shut/sub", "/src/shut"} {
		if err := os.Chmod(here+dir, 0o555); err != nil {
			t.Fatal(err)
		}
		defer os.Chmod(here+dir, 0o755)
	}
	for _, text := range []string{"f", "changed"} {
		if err := os.Chmod(here+"/src/shut/f", 0o644); err != nil { // only root could write it otherwise
			t.Fatal(err)
		}
		write(t, here+"/src/shut/f", text, 0o444)
		if _, err := Push(t.Context(), start(t, there), here+"/src/", "dst", Options{}); err != nil {
			t.Fatal(err)
		}
		if got, want := describe(t, there+"/dst"), describe(t, here+"/src"); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	}
}

func TestAnEqualFileOfAnotherUserIsNoError(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("requires root to create files of another user")
	}
	there, here := publicDir(t), t.TempDir()
	text := strings.Repeat("x", 1<<20)
	write(t, there+"/model", text, 0o644)
	write(t, here+"/model", text, 0o600)
	if err := os.Chtimes(there+"/model", time.Time{}, time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if _, err := Push(t.Context(), start(t, there), here+"/model", "model", Options{}); err != nil {
		t.Error(err)
	}
}

func TestUnreadableFilesAreReported(t *testing.T) {
	there, here := publicDir(t), t.TempDir()
	write(t, there+"/src/public", "text", 0o644)
	write(t, there+"/src/secret", "text", 0o600)
	write(t, there+"/src/shut/f", "text", 0o644)
	if err := os.Chmod(there+"/src/shut", 0o700); err != nil {
		t.Fatal(err)
	}
	if os.Getuid() != 0 {
		t.Skip("requires root to create files of another user")
	}
	r, err := Pull(t.Context(), start(t, there), "src", here+"/dst", Options{Note: func(line string) { t.Log(line) }})
	if err != nil || r.Unread != 2 {
		t.Errorf("%+v, %v", r, err)
	}
	if got, _ := os.ReadFile(here + "/dst/public"); string(got) != "text" {
		t.Errorf("%q", got)
	}
	for from, want := range map[string]string{"src/secret": "cannot read src/secret", "src/sec*": "cannot read secret"} {
		var notes string
		r, err := Pull(t.Context(), start(t, there), from, here+"/copy", Options{Patterns: true, Note: func(line string) { notes += line }})
		if err != nil || r.Unread != 1 || notes != want {
			t.Errorf("%s: %+v, %v, with the note %q, want %q", from, r, err, notes, want)
		}
	}
}
