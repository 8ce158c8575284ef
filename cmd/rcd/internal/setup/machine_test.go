package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/agent/probe"
	"rcd/client"
	"rcd/controller"
	"rcd/internal/net/localsock"
	"rcd/internal/net/pki"
	"rcd/internal/text/yamlconf"
)

// box is a machine below a temporary root. Its commands are simulated, but its controller is real.
type box struct {
	Machine
	t       *testing.T
	serve   controller.Config
	active  map[string]bool // units
	account bool
	failing string   // commands that contain it fail
	changes []string // commands
	cuda    string   // the doctor's line for it, as JSON
}

type gpus int

func (n gpus) GPUs(context.Context) ([]probe.GPU, error) { return make([]probe.GPU, n), nil }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newBox(t *testing.T, name string) *box {
	root, err := os.MkdirTemp("", "init") // t.TempDir can be too long for a socket
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	b := &box{t: t, active: map[string]bool{}, cuda: `{"check": "CUDA", "status": "ok", "verdict": "passed", "text": "gpu0: allocated"}`}
	b.Machine = Machine{Root: root, SudoUser: "ann", Version: "2.0", NVIDIA: true, GPUs: gpus(1), Exec: b.exec,
		Controller:  func(map[string]string) (controller.Config, error) { return b.configured(), nil },
		TryAccounts: func(context.Context) (string, error) { return "/home", nil },
		Sharing:     func(context.Context, string) string { return "" },
		LookupUser: func(name string) (*user.User, error) {
			if name == controllerUser && !b.account {
				return nil, user.UnknownUserError(name)
			}
			return &user.User{Username: name, HomeDir: "/home/" + name}, nil
		},
	}
	b.Self = b.path("/clone/rcd")
	b.serve = controller.Config{NodeID: name, DataDir: b.path(controllerData), Listen: "127.0.0.1:0"}
	b.write("/clone/rcd", "daemon")
	b.write("/clone/rc", "client")
	must(t, os.MkdirAll(b.path("/run/systemd/system"), 0o755))
	return b
}

func (b *box) write(name, text string) { must(b.t, writeFile(b.path(name), []byte(text), 0o644)) }

func (b *box) read(name string) string {
	text, _ := os.ReadFile(b.path(name))
	return string(text)
}

func (b *box) exec(_ context.Context, as *user.User, command ...string) (string, error) {
	line, last := strings.Join(command, " "), command[len(command)-1]
	has := func(part string) bool { return strings.Contains(line, part) }
	switch {
	case b.failing != "" && has(b.failing):
		return "", errors.New("simulated failure")
	case has("systemctl show") && b.active[last]:
		return map[string]string{"ActiveState": "active", "UnitFileState": "enabled"}[command[4]], nil
	case has("systemctl show"), has("journalctl "), has("chown :"):
		return "", nil
	case last == "version":
		return "rcd 1.0", nil
	case has("agent status"):
		return `{"leader_heard": "2026-01-01T00:00:00Z"}`, nil
	case has("agent devices"):
		return "gpu0 A100", nil
	case has("agent doctor"):
		return `[{"check": "fabric", "status": "ok"}, ` + b.cuda + `, {"check": "disk", "status": "error", "text": "full", "fix": "delete"}]`, errors.New("exit status 1")
	case command[0] == "getent":
		return "", nil
	case command[0] == "cat":
		return b.read(last), nil
	case command[1] == "login":
		code, err := pki.ParseInvitation(last)
		must(b.t, err)
		b.write(as.HomeDir+"/.config/rc/logins.yaml", "ca_pin: "+code.Pin.String())
	case command[0] == "useradd":
		b.account = true
	case has("systemctl stop"):
		b.active[last] = false
	case has("systemctl start"):
		if last == controllerUnit {
			b.runController()
		}
		b.active[last] = true
	}
	b.changes = append(b.changes, line)
	return "", nil
}

// configured returns the configuration of the controller, with the backup_dir of its file.
func (b *box) configured() controller.Config {
	var file struct {
		Dir string `yaml:"backup_dir"`
	}
	must(b.t, yamlconf.DecodeLoose(controllerFile, []byte(b.read(controllerFile)), &file))
	config := b.serve
	if file.Dir != "" {
		config.Backups = controller.Backups{Dir: b.path(file.Dir), Every: time.Hour, Keep: 3}
	}
	return config
}

func (b *box) runController() {
	node, err := controller.New(b.configured(), controller.Deps{Logger: slog.New(slog.DiscardHandler)})
	must(b.t, err)
	var wait sync.WaitGroup
	wait.Go(func() { _ = node.Run(b.t.Context()) })
	b.t.Cleanup(wait.Wait)
}

func (b *box) try(o Options) (string, error) {
	var out strings.Builder
	b.Stdout, b.Stderr = &out, &out
	err := Run(b.t.Context(), o, b.Machine)
	return out.String(), err
}

// succeeds runs rcd init, which must print each of the parts.
func (b *box) succeeds(o Options, parts ...string) string {
	b.t.Helper()
	out, err := b.try(o)
	if err != nil {
		b.t.Fatalf("%v\n%s", err, out)
	}
	for _, part := range parts {
		if !strings.Contains(out, part) {
			b.t.Errorf("want %q in:\n%s", part, out)
		}
	}
	return out
}

func (b *box) fails(o Options, part string) {
	b.t.Helper()
	if out, err := b.try(o); err == nil || !strings.Contains(err.Error(), part) {
		b.t.Fatalf("got %v, want an error with %q\n%s", err, part, out)
	}
}

// unchanged checks that f changes neither files nor units.
func (b *box) unchanged(f func()) {
	b.t.Helper()
	state := func() string {
		text := strings.Join(b.changes, "\n")
		must(b.t, filepath.WalkDir(b.Root, func(path string, _ fs.DirEntry, err error) error {
			content, _ := os.ReadFile(path)
			text += fmt.Sprintf("\n%s %.300q", path, content)
			if path == b.serve.DataDir || path == b.path(backupDir) {
				return fs.SkipDir // the controller writes there
			}
			return err
		}))
		return text
	}
	before := state()
	f()
	if after := state(); after != before {
		b.t.Errorf("the machine was:\n%s\nand is:\n%s", before, after)
	}
}

func (b *box) runs(controller, agent bool) {
	b.t.Helper()
	if b.active[controllerUnit] != controller || b.active[agentUnit] != agent {
		b.t.Errorf("active: %v; want controller %v, agent %v", b.active, controller, agent)
	}
}

func (b *box) contains(name, want string) {
	b.t.Helper()
	if got := b.read(name); got != want {
		b.t.Errorf("%s contains %q, want %q", name, got, want)
	}
}

func (b *box) admin() *client.Client {
	c, err := client.New(client.Options{Controllers: []string{"unix:" + filepath.Join(b.serve.DataDir, localsock.ControllerFile)}})
	must(b.t, err)
	b.t.Cleanup(c.Close)
	return c
}

// code returns options with a new join code.
func (b *box) code(role, name string) Options {
	secret, created, err := b.admin().CreateToken(b.t.Context(), client.TokenOptions{Name: name, Role: role, Join: true})
	must(b.t, err)
	pin, err := pki.ParsePin(created.Pin)
	must(b.t, err)
	return Options{Code: new(pki.Invitation{Pin: pin, Addresses: created.Addresses, Code: secret}.String())}
}

func firstMachine(t *testing.T) *box {
	b := newBox(t, "first")
	b.succeeds(Options{})
	return b
}
