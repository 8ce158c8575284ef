package main

import (
	"debug/elf"
	"errors"
	"flag"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"rcd/agent/shim"
	"rcd/filecopy"
	"rcd/internal/testing/await"
	"rcd/internal/testing/testbuild"
	"rcd/internal/testing/tiers"
)

var update = flag.Bool("update", false, "write what rc prints into the scripts, where they compare it")

// tests runs the tests so that child processes do not ignore SIGHUP, even under nohup.
type tests struct{ *testing.M }

func (t tests) Run() int {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	return tiers.Run(t.M)
}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "shim" {
		os.Exit(shim.Main()) // see startAndEnd
	}
	if len(os.Args) == 2 && os.Args[1] == "copy" {
		os.Exit(filecopy.Main()) // see host
	}
	testscript.Main(tests{m}, map[string]func(){"rc": func() {
		if now, err := time.Parse(time.RFC3339, os.Getenv("RC_TEST_NOW")); err == nil {
			clock = func() time.Time { return now }
		}
		completeTimeout, finalCheckTimeout = 5*time.Second, 10*time.Second // for a busy machine
		if os.Getenv("RC_TEST_SCRIPT") != "" {
			awaitScriptInput()
		}
		main()
	}})
}

// awaitScriptInput waits until stdin has data or is closed. testscript fills and closes a command's
// stdin only after starting the command, so rc could otherwise find an open, empty pipe, and warn
// about it. It does not wait if stdin is also open for writing, so that a script can test the
// warning with a FIFO.
func awaitScriptInput() {
	info, err := os.Stdin.Stat()
	if err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		return
	}
	if flags, err := unix.FcntlInt(0, unix.F_GETFL, 0); err != nil || flags&unix.O_ACCMODE != unix.O_RDONLY {
		return
	}
	for {
		if _, err := unix.Poll([]unix.PollFd{{Fd: 0, Events: unix.POLLIN}}, -1); !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

// TestScripts runs rc with a fake controller. The scripts in testdata document the commands. In
// addition to the standard commands of testscript, there are:
//
//	exits CODE rc ARGS…   the exit code must be CODE
//	follow N rc ARGS…     SIGINT after N lines; the output is in the files out and err
//	await WHAT N          waits until the controller has received N requests: looks (reads
//	                      of queued jobs), views (of running jobs), hanging (streams), beats
//	                      (heartbeats) or polls (reads of the device list)
//	forget                the next await does not count earlier looks, views and polls
//	host                  starts a real controller, and a host that runs jobs and copies in the
//	                      directory home
//	bundlehost            the same, with a host that also runs jobs with a bundle
//	admin                 makes the token that of an administrator, in a cluster of one controller
//	storedjobs            starts a controller with the stored results of finished jobs
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir:           "testdata",
		UpdateScripts: *update,
		Setup: func(e *testscript.Env) error {
			c := newController("127.0.0.1")
			e.Defer(func() {
				c.CloseClientConnections()
				c.Close()
			})
			e.Values[controllerKey{}], e.Values[testKey{}] = c, e.T()
			e.Setenv("RC_CONTROLLER", c.URL)
			e.Setenv("RC_TOKEN", "secret")
			e.Setenv("RC_SUBMITTER", "ann@box")
			e.Setenv("RC_CONFIG", e.WorkDir+"/absent.yaml")
			e.Setenv("COLUMNS", "100")
			e.Setenv("GIT_CONFIG_NOSYSTEM", "1")
			e.Setenv("RC_TEST_NOW", "2026-01-02T03:14:06Z")
			e.Setenv("RC_TEST_SCRIPT", "1")
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"await":  awaitRequests,
			"forget": forget,
			"follow": follow,
			"host":   host,

			"bundlehost": bundleHost,
			"storedjobs": storedJobs,
			"leaderless": func(ts *testscript.TestScript, neg bool, args []string) {
				if neg || len(args) > 0 {
					ts.Fatalf("usage: leaderless")
				}
				c := ts.Value(controllerKey{}).(*controller)
				c.mu.Lock()
				defer c.mu.Unlock()
				c.leaderless = true
			},
			"admin": func(ts *testscript.TestScript, _ bool, _ []string) {
				c := ts.Value(controllerKey{}).(*controller)
				c.mu.Lock()
				defer c.mu.Unlock()
				c.admin = true
			},
			"exits": func(ts *testscript.TestScript, neg bool, args []string) {
				if neg || len(args) < 2 {
					ts.Fatalf("usage: exits CODE COMMAND ARGS…")
				}
				err := ts.Exec(args[1], args[2:]...)
				ts.Check(checkPrintedSteps(ts.ReadFile("stderr")))
				code := 0
				var exit *exec.ExitError
				if errors.As(err, &exit) {
					code = exit.ExitCode()
				} else if err != nil {
					ts.Fatalf("%v", err)
				}
				if want, _ := strconv.Atoi(args[0]); code != want {
					ts.Fatalf("exit code %d, want %d", code, want)
				}
			},
		},
	})
}

type controllerKey struct{}

// awaitRequests waits until the fake controller has received N requests, so that a signal arrives at a
// known moment.
func awaitRequests(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: await WHAT N")
	}
	c := ts.Value(controllerKey{}).(*controller)
	want, _ := strconv.Atoi(args[1])
	await.True(ts, args[1]+" "+args[0], func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return map[string]int{"looks": c.looks, "views": c.views, "hanging": c.hanging, "beats": c.beats, "polls": c.polls}[args[0]] >= want
	})
}

const awaitWithin = time.Minute

func forget(ts *testscript.TestScript, _ bool, _ []string) {
	c := ts.Value(controllerKey{}).(*controller)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.looks, c.views, c.polls = 0, 0, 0
}

// With cgo, rc would depend on the C library of the host.
func TestRcIsOneStaticBinary(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("elsewhere programs are linked to the system's library, static or not")
	}
	path := filepath.Join(t.TempDir(), "rc")
	if err := testbuild.Program(path, "rcd/cmd/rc"); err != nil {
		t.Fatal(err)
	}
	file, err := elf.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	libraries, err := file.ImportedLibraries()
	if err != nil || len(libraries) > 0 {
		t.Errorf("it needs %v, error %v", libraries, err)
	}
	for _, part := range file.Progs {
		if part.Type == elf.PT_INTERP {
			t.Error("it has an interpreter, so it is linked at its start")
		}
	}
}
