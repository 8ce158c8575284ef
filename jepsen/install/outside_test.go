package install

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rcd/docs"
	"rcd/internal/testing/exe"
	"rcd/jepsen/e2e"
)

// block returns the first code block of a page that contains a text.
func block(t *testing.T, page, text string) string {
	t.Helper()
	contents, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range docs.Blocks(string(contents)) {
		if strings.Contains(b.Text, text) {
			return b.Text
		}
	}
	t.Fatalf("%s has no code block with %q", page, text)
	return ""
}

// shell returns a command that runs a script up to its first failure. The end of the test stops it.
func shell(t *testing.T, dir string, env []string, script string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = dir, env
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd
}

// publish returns a git repository whose branch main has the files of the working tree, also those that are
// not committed.
func publish(t *testing.T) string {
	t.Helper()
	repository := t.TempDir()
	run(t, repository, "git", "init", "--quiet", "--bare", "--initial-branch=main")
	git := []string{"--git-dir", repository, "--work-tree", ".", "-c", "core.compression=0", "-c", "gc.auto=0", "-c", "maintenance.auto=false",
		"-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgSign=false"}
	run(t, root, "git", append(git, "add", "--all")...)
	run(t, root, "git", append(git, "commit", "--quiet", "--no-verify", "--message", "the working tree")...)
	return repository
}

// followFirstJob starts rcd dev in dir as a page describes it, and runs the page's job from another directory.
// programs is the only directory in PATH. shim is the name of the executable that must supervise the job.
func followFirstJob(t *testing.T, page, dir, programs, shim string) {
	t.Helper()
	project := t.TempDir()
	if err := exe.Write(filepath.Join(programs, "python3"), "#!/bin/sh\n. \"./$1\"\n"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(project, "train.py"), []byte(`read shim </proc/$PPID/comm; echo "below $shim, trained on $RC_DEVICE"; exit 3`), 0o600); err != nil {
		t.Fatal(err)
	}
	env := []string{"PATH=" + programs, "HOME=" + t.TempDir(), "TMPDIR=" + t.TempDir()}
	dev := shell(t, dir, env, "exec "+block(t, page, "rcd dev"))
	printed, err := dev.StdoutPipe()
	if err == nil {
		dev.Stderr = dev.Stdout
		err = dev.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dev.Wait() }) // it reports the end of the test's context
	var all, exports string
	for lines := bufio.NewScanner(printed); !strings.Contains(all, "then try"); {
		if !lines.Scan() { // rcd dev exits if the cluster does not start
			t.Fatalf("rcd dev has exited:\n%s", all)
		}
		all += lines.Text() + "\n"
		if strings.HasPrefix(lines.Text(), "export ") {
			exports += lines.Text() + "\n"
		}
	}
	job := shell(t, project, env, exports+block(t, page, "rc run"))
	if out, err := job.CombinedOutput(); job.ProcessState.ExitCode() != 3 || !strings.Contains(string(out), "below "+shim+", trained on dev:gpu") {
		t.Errorf("the job: %v\n%s", err, out)
	}
}

func TestTheReadmeOfAnArchiveRunsAJob(t *testing.T) {
	dir := unpacked(t)
	followFirstJob(t, filepath.Join(dir, "README.md"), dir, t.TempDir(), "rcd-shim")
}

func TestGoInstallIsSilentAndItsProgramsNeedNoClone(t *testing.T) {
	page := filepath.Join(root, "docs/reference/install.md")
	dir, programs := t.TempDir(), t.TempDir()
	// With the defaults, Go uses cgo if this machine has a C compiler.
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CGO_") })
	env = append(env, "GOBIN="+programs, "PATH="+programs+":"+os.Getenv("PATH"))
	script := strings.Replace(block(t, page, "go install"), "URL", "--quiet '"+publish(t)+"'", 1)
	out, err := shell(t, dir, env, script).CombinedOutput()
	if out = regexp.MustCompile(`(?m)^go: downloading .*\n`).ReplaceAll(out, nil); err != nil || len(out) > 0 {
		t.Fatalf("%s%v\n%s", script, err, out)
	}
	if err := os.RemoveAll(filepath.Join(dir, "rc")); err != nil {
		t.Fatal(err)
	}
	followFirstJob(t, page, dir, programs, "rcd")
	// The server exits at the end of its input.
	if out, err := shell(t, dir, []string{"PATH=" + programs, "HOME=" + dir}, "rc mcp").CombinedOutput(); err != nil {
		t.Errorf("rc mcp: %v\n%s", err, out)
	}
}

func TestTheProgramOfTheGoClientPageRunsAJob(t *testing.T) {
	page, dir := filepath.Join(root, "docs/reference/programs.md"), t.TempDir()
	for name, text := range map[string]string{"go.mod": "replace rcd =>", "main.go": "package main"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(block(t, page, text)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	// Git reads the page's URL from a local repository. Other modules come from the module cache of this
	// machine, which must be complete, and which does not get this version of rcd.
	run(t, root, "go", "mod", "download")
	env := append(os.Environ(), "CGO_ENABLED=0", "GIT_CONFIG_COUNT=3",
		"GIT_CONFIG_KEY_0=url.file://"+publish(t)+".insteadOf", "GIT_CONFIG_VALUE_0=https://git.example.com/lab/rc",
		"GIT_CONFIG_KEY_1=protocol.allow", "GIT_CONFIG_VALUE_1=never",
		"GIT_CONFIG_KEY_2=protocol.file.allow", "GIT_CONFIG_VALUE_2=always",
		"GOPROXY=file://"+run(t, root, "go", "env", "GOMODCACHE")+"/cache/download", "GONOPROXY=", "GOSUMDB=off",
		"GOMODCACHE="+t.TempDir(), "GOFLAGS="+run(t, root, "go", "env", "GOFLAGS")+" -modcacherw")
	build, arguments, _ := strings.Cut(block(t, page, "go build"), "./train")
	if out, err := shell(t, dir, env, build).CombinedOutput(); err != nil {
		t.Fatalf("%s%v\n%s", build, err, out)
	}

	path := t.TempDir() // of the agent and its jobs, without a container engine
	if err := os.Symlink("/bin/sh", filepath.Join(path, "sh")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", path)
	c := e2e.Start(t, bin, e2e.Options{Controllers: 1, Devices: 1})
	env = []string{"RC_CONTROLLER=" + c.Nodes[0].Addr, "RC_TOKEN=" + e2e.ClientToken, "RC_CA_PIN=" + c.Pin()}
	program := shell(t, dir, env, "exec ./train"+arguments)
	if out, err := program.CombinedOutput(); program.ProcessState.ExitCode() != 3 || string(out) != "hello from box:gpu0\n" {
		t.Errorf("the program: %v\n%s", err, out)
	}
}
