package setupenv

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 2 && os.Args[2] == Verb {
		os.Exit(Main(os.Args[3:]))
	}
	if fake := fakePrograms[filepath.Base(os.Args[0])]; fake != nil {
		if err := fake(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// host runs jobs of one owner. It has no Python; jepsen/e2e has the tests with pip.
type host struct {
	t          *testing.T
	dir, store string
	jobs       int
}

func newHost(t *testing.T) *host {
	h := &host{t: t, dir: t.TempDir()}
	h.store = filepath.Join(h.dir, "envs")
	must(t, os.MkdirAll(filepath.Join(h.store, jobsDir), 0o700))
	must(t, os.Mkdir(filepath.Join(h.dir, "bin"), 0o700))
	for _, name := range []string{"sh", "cat", "cp", "mv", "mkdir", "ln", "ls", "chmod"} {
		program, err := exec.LookPath(name)
		must(t, err)
		must(t, os.Symlink(program, filepath.Join(h.dir, "bin", name)))
	}
	t.Cleanup(func() { // environments are read-only
		_ = filepath.WalkDir(h.store, func(name string, e fs.DirEntry, err error) error {
			if err == nil && e.IsDir() {
				err = os.Chmod(name, 0o700)
			}
			return err
		})
	})
	return h
}

// submitted has the texts of files by their names. One that begins with "->" is a link.
type submitted map[string]string

func (s submitted) with(name, text string) submitted {
	next := submitted{name: text}
	for other, text := range s {
		if other != name {
			next[other] = text
		}
	}
	return next
}

// command returns a job with a new directory, unless the plan names one. It runs a script.
func (h *host) command(p Plan, files submitted, script string, env ...string) *exec.Cmd {
	h.jobs++
	id := fmt.Sprint("j-", h.jobs)
	p.Store, p.Lease = h.store, uint64(h.jobs)
	if p.Files == "" {
		p.Files = filepath.Join(h.dir, id)
	}
	must(h.t, os.MkdirAll(p.Files, 0o700))
	for name, text := range files {
		path := filepath.Join(p.Files, name)
		must(h.t, os.MkdirAll(filepath.Dir(path), 0o755))
		if target, isLink := strings.CutPrefix(text, "->"); isLink {
			must(h.t, os.Symlink(target, path))
		} else {
			must(h.t, os.WriteFile(path, []byte(text), 0o644))
		}
	}
	self, err := os.Executable()
	must(h.t, err)
	variables := map[string]string{}
	words := p.Command(self, []string{"sh", "-c", script}, variables)
	for name, value := range variables {
		env = append(env, name+"="+value)
	}
	cmd := exec.CommandContext(h.t.Context(), words[0], words[1:]...)
	cmd.Dir, cmd.Env = p.Files, append([]string{"PATH=" + h.dir + "/bin", jobIDEnv + "=" + id, submitEnv + "=" + id}, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// want runs a job, which must print stdout. With reason "", it must print nothing else.
func (h *host) want(cmd *exec.Cmd, stdout, reason string) {
	h.t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	wrongStderr := !strings.Contains(stderr.String(), reason) || (reason == "" && stderr.Len() > 0)
	if err != nil || string(out) != stdout || wrongStderr {
		h.t.Errorf("got %q and %v, want %q and the reason %q:\n%s", out, err, stdout, reason, &stderr)
	}
}

func TestABuildLeavesTheModesOfLinkedFilesAndTheLastLineOfAFailure(t *testing.T) {
	h := newHost(t)
	cached := filepath.Join(h.dir, "cached")
	must(t, os.WriteFile(cached, nil, 0o600))
	h.want(h.command(Plan{Text: "ln " + cached + ` "$RC_ENV/"`}, nil, ":"), "", "built")
	if info, err := os.Stat(cached); err != nil || info.Mode() != 0o600 {
		t.Errorf("the file in the cache is %v, %v; want it unchanged", info, err)
	}
	if out, err := h.command(Plan{Text: "echo no such package; exit 3"}, nil, ":").CombinedOutput(); err == nil || !strings.HasSuffix(string(out), "\nno such package\n") {
		t.Errorf("got %v and:\n%s", err, out)
	}
}

func TestAScriptIsInNoLogArgumentOrInheritedVariable(t *testing.T) {
	// These print the arguments of the shell and of the process that builds, and the variables.
	const show = "cat /proc/$$/cmdline /proc/$PPID/cmdline; export"
	for _, script := range []string{": hunter2; " + show, ": hunter2; " + show + "; exit 3"} {
		out, _ := newHost(t).command(Plan{Text: script}, nil, "export").CombinedOutput() // the second build fails
		if !strings.Contains(string(out), "\x00shim\x00") || strings.Contains(string(out), "hunter2") {
			t.Errorf("want the arguments of the build without the text of %q, got:\n%q", script, out)
		}
	}
}

func TestOnlyWhatABuildHasUsedCausesTheNext(t *testing.T) {
	h := newHost(t)
	p := Plan{Text: `cat list > "$RC_ENV/packages"; echo "${FLAVOUR}$TOKEN" >> "$RC_ENV/packages"; mv lib.py "$RC_ENV/"`, GPU: "8.0", Secrets: []string{"TOKEN", "PIP_TOKEN"}}
	files := submitted{"list": "->lists/a", "lists/a": "a", "lists/b": "b", "lib.py": "1", "train.py": "1", "latest": "->train.py"}
	const script = `cat "$RC_ENV/packages"`
	h.want(h.command(p, files, script), "a\n", "not cached on this host")

	h.want(h.command(p, files.with("train.py", "2").with("new", "").with("lists/b", "c").with("latest", "->new"), script, "SEED=2", "FLAVOURS=x", "TOKEN=t", "PIP_TOKEN=t"), "a\n", "")
	h.want(h.command(p, files.with("lists/a", "A"), script), "A\n", "changed: lists/a)\n")
	h.want(h.command(p, files.with("list", "->lists/b"), script), "b\n", "changed: list)\n")
	h.want(h.command(p, files.with("lib.py", "2"), script), "a\n", "use an editable install")
	h.want(h.command(p, files, script, "FLAVOUR=x"), "ax\n", "changed: $FLAVOUR)\n")
	h.want(h.command(p, files, script, "UV_INDEX=x"), "a\n", "$UV_INDEX")
	h.want(h.command(p, files, script), "a\n", "") // the first one still exists

	other := p
	other.GPU = "9.0"
	h.want(h.command(other, files, script), "a\n", "GPU architecture is 9.0, previously 8.0")
	p.Rebuild = true
	h.want(h.command(p, files, script, submitEnv+"=a-20", "TOKEN=t"), "at\n", "--rebuild")
	h.want(h.command(p, files, script, submitEnv+"=a-20"), "at\n", "")
	p.Rebuild = false
	h.want(h.command(p, files, script), "at\n", "")
}

func TestTheTemporaryDirectoryOfAJobCausesNoBuild(t *testing.T) {
	j := &job{Plan: Plan{Text: `pip wheel -w "$TMPDIR" "$SOURCE"`, Image: "image"}}
	t.Setenv("TMPDIR", "/tmp/rc-0123456789ab/tmp")
	t.Setenv("SOURCE", "/tmp/source")
	if got := j.recipe().Variables; got["TMPDIR"] != "" || got["SOURCE"] == "" {
		t.Errorf("the environment depends on %v, want SOURCE and not TMPDIR", got)
	}
}

func TestAJobGetsWhatTheBuildHasWrittenAndNoOtherCode(t *testing.T) {
	h := newHost(t)
	p := Plan{Text: `echo building; mkdir build pkg/__pycache__; cp ext.c build/ext.so; chmod 755 build/ext.so; echo patched >> config; ln -s "$PWD/pkg/a.py" build/a.py; echo "$PWD" > "$RC_ENV/project"`}
	files := submitted{"ext.c": "compiled\n", "config": "plain\n", "pkg/a.py": "first\n", "\xff": ""}
	const script = `[ -x build/ext.so ] && [ -w config ] && cat build/ext.so config build/a.py`
	h.want(h.command(p, files, script), "compiled\nplain\npatched\nfirst\n", "building\n")
	second := h.command(p, files.with("pkg/a.py", "second\n"), script+`; cd "$(cat "$RC_ENV/project")"; ls . pkg`)
	h.want(second, "compiled\nplain\npatched\nsecond\n.:\nbuild\nconfig\npkg\n\npkg:\n", "")

	store, err := Open(h.store)
	must(t, err)
	defer store.Close()
	var given []string
	use := store.UseOf("j-2")
	for _, s := range use.Given {
		given = append(given, string(s.Path))
	}
	if want := []string{"build", "build/a.py", "build/ext.so", "config"}; !slices.Equal(given, want) || use.Ready != 2 {
		t.Errorf("the job was given %q in lease %d, want %q in lease 2", given, use.Ready, want)
	}
	if info, err := os.Stat(filepath.Join(h.store, use.Environment, envDir, "project")); err != nil || info.Mode()&0o222 != 0 {
		t.Errorf("a file of the environment is %v, %v; want it read-only", info, err)
	}

	// The next attempt has the same directory, and keeps what the job has made itself.
	must(t, os.WriteFile(filepath.Join(second.Dir, "build/ext.so"), []byte("by the job\n"), 0o644))
	must(t, store.SetSubmitted("j-2", [][]byte{[]byte("ext.c"), []byte("config"), []byte("pkg"), []byte("pkg/a.py")}))
	p.Files = second.Dir
	h.want(h.command(p, nil, script), "by the job\nplain\npatched\nsecond\n", "")
	h.want(h.command(Plan{Files: second.Dir}, nil, `echo "$RC_FILES"; ls "$RC_ENV"`), second.Dir+"\nbin\nproject\n", "")

	// A submitted file must not give way to that of a build which did not have it.
	p = Plan{Text: "[ -e version ] || echo built > version"}
	h.want(h.command(p, nil, "cat version"), "built\n", "not cached")
	h.want(h.command(p, submitted{"version": "own\n"}, "cat version"), "own\n", "changed: version")
}

// started is a job whose stderr the test reads.
type started struct {
	*exec.Cmd
	t      *testing.T
	stderr *bufio.Reader
	stdout strings.Builder
}

func (h *host) start(cmd *exec.Cmd, until string) *started {
	h.t.Helper()
	s := &started{Cmd: cmd, t: h.t}
	pipe, err := cmd.StderrPipe()
	must(h.t, err)
	s.stderr, cmd.Stdout = bufio.NewReader(pipe), &s.stdout
	must(h.t, cmd.Start())
	s.await(until)
	return s
}

func (s *started) await(text string) {
	s.t.Helper()
	for all := ""; !strings.Contains(all, text); {
		line, err := s.stderr.ReadString('\n')
		all += line
		if err != nil {
			s.t.Fatalf("the job has ended without %q:\n%s", text, all)
		}
	}
}

// end returns the rest of stderr.
func (s *started) end(code int, stdout string) string {
	s.t.Helper()
	rest, _ := io.ReadAll(s.stderr)
	_ = s.Wait()
	if s.ProcessState.ExitCode() != code || s.stdout.String() != stdout {
		s.t.Errorf("got %v and %q, want exit code %d and %q:\n%s", s.ProcessState, &s.stdout, code, stdout, rest)
	}
	return string(rest)
}

// gate returns a command that waits, and a function that gives it its exit code.
func (h *host) gate() (command string, open func(code int)) {
	pipe := filepath.Join(h.dir, "gate")
	must(h.t, syscall.Mkfifo(pipe, 0o600))
	return `echo "began" "now"; read code < ` + pipe + `; exit $code`, func(code int) {
		must(h.t, os.WriteFile(pipe, fmt.Appendln(nil, code), 0))
	}
}

func TestOneJobBuildsAndAStoppedBuildDoesNotCount(t *testing.T) {
	h := newHost(t)
	text, open := h.gate()
	p := Plan{Text: `echo "$KEY"; ` + text, Secrets: []string{"KEY"}}
	member := func(array string) *exec.Cmd {
		return h.command(p, nil, "echo ran", submitEnv+"="+array, "KEY=hunter22")
	}

	builder := h.start(member("a-1"), "began now")
	waiter := h.start(member("a-1"), "waiting for job j-1")
	open(7)
	builder.end(7, "")
	if out := waiter.end(7, ""); !strings.Contains(out, "********\nbegan now") || strings.Contains(out, "building the") {
		t.Errorf("want the output of j-1 without its secret, and no build:\n%s", out)
	}

	builder = h.start(member("a-3"), "began now")
	waiter = h.start(member("a-3"), "waiting for job j-3")
	must(t, builder.Cancel())
	builder.end(-1, "")
	waiter.await("began now")
	last := h.start(member("a-3"), "waiting for job j-4")

	store, err := Open(h.store)
	must(t, err)
	defer store.Close()
	runs := func(job string) bool { return job == "j-4" || job == "j-5" }
	if unused := store.Unused(runs); len(unused) != 1 || unused[0].Name != store.UseOf("j-3").Environment || unused[0].Built {
		t.Errorf("%+v are unused, want only the stopped build", unused)
	}
	open(0)
	waiter.end(0, "ran\n")
	if out := last.end(0, "ran\n"); out != "" {
		t.Errorf("the last job has not only waited:\n%s", out)
	}
	store.Withdraw(store.UseOf("j-5").Environment, runs, func() { t.Error("an environment in use is deleted") })
}

func TestTheProgramsOfAllRanksStartTogether(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	env := []string{"MASTER_ADDR=127.0.0.1", fmt.Sprint("MASTER_PORT=", listener.Addr().(*net.TCPAddr).Port), submitEnv + "=j-1"}
	must(t, listener.Close())
	slow := newHost(t)
	text, open := slow.gate()
	built := filepath.Join(slow.dir, "built")
	rank := func(h *host, n uint32, text, until string) *started {
		return h.start(h.command(Plan{Text: text, Hosts: 3, Rank: n}, nil, "cat "+built, env...), until)
	}
	ranks := []*started{rank(newHost(t), 1, "true", "built the"), rank(slow, 2, text, "began now"), rank(newHost(t), 0, "true", "2 of 3 are ready")}
	must(t, os.WriteFile(built, []byte("all\n"), 0o600))
	open(0)
	for _, r := range ranks {
		r.end(0, "all\n")
	}
}

func TestAllFilesCountIfTheWatchFails(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "unread"), nil, 0o600))
	root, err := os.OpenRoot(dir)
	must(t, err)
	p, err := copyProject(&files{root: root}, filepath.Join(t.TempDir(), projectDir), anyEntry)
	must(t, err)
	opened, err := watch(p.root.Name(), map[string]bool{"missing": true}).stop()
	if used := p.used(opened); err == nil || !used["unread"] {
		t.Errorf("after the error %v, the build has used %v", err, used)
	}
	must(t, root.Close())
	must(t, p.root.Close())
}

func TestAProgramThatCannotRunGetsAdvice(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "plain"), []byte("text\n"), 0o600))
	// As in the next test, another process writes the program.
	must(t, exec.Command("install", filepath.Join(dir, "plain"), filepath.Join(dir, "script")).Run())
	for name, want := range map[string]string{"plain": "chmod +x", "script": "#!/bin/sh"} {
		if err := (&job{}).exec([]string{filepath.Join(dir, name)}); !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q in it", name, err, want)
		}
	}
}

func TestAPythonWithoutVenvNamesItsPackage(t *testing.T) {
	h := newHost(t)
	must(t, os.WriteFile(filepath.Join(h.dir, "python"), []byte("#!/bin/sh\necho '{\"version\": \"3.12\", \"venv\": true}'\n"), 0o600))
	// Another process writes the program, so that no child of this one has it open for writing.
	must(t, exec.Command("install", filepath.Join(h.dir, "python"), filepath.Join(h.dir, "bin", "python3")).Run())
	h.start(h.command(Plan{Text: "true"}, nil, "echo ran"), "install the package python3.12-venv").end(exitNotStarted, "")
}
