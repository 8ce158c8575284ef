package setup

import (
	"os"
	"strings"
	"testing"

	"rcd/agent/proc"
	"rcd/controller"
	"rcd/internal/net/pki"
)

const annsLogins = "/home/ann/.config/rc/logins.yaml"

func TestTheFirstMachineGetsEverythingOnce(t *testing.T) {
	t.Parallel()
	b := newBox(t, "ann") // the token of the host does not take the user's name
	o := Options{Rack: "r1", Advertise: "localhost:7401"}
	b.unchanged(func() { b.succeeds(Options{DryRun: true}, controllerUnit, agentUnit, "log in ann") })
	b.succeeds(o, "log in ann", "gpu0 A100", "disk: full; fix: delete", "TCP port", "rc init\n  rc run", "--role client", "--role agent")
	b.runs(true, true)
	b.contains(agentFile, "run_as: per-user\ndevices: auto\nrack: r1\n")
	b.contains(binDir+"/rcd", "daemon")
	b.contains(binDir+"/rc-mcp", "client")
	for name, dir := range map[string]string{"rcd-jobs.service": unitDir, "rc-logind.conf": "/etc/systemd/logind.conf.d"} {
		shipped, err := os.ReadFile("../../../../deploy/systemd/" + name)
		must(t, err)
		b.contains(dir+"/"+name, string(shipped))
	}
	b.unchanged(func() {
		out := b.succeeds(o)
		for _, needless := range []string{"fabric", "not logged in", "flags", "two controllers", "NVIDIA", "different version"} {
			if strings.Contains(out, needless) {
				t.Errorf("want no %q in:\n%s", needless, out)
			}
		}
		b.succeeds(Options{Rack: "r2", RunAs: "submitter"}, "rack: r2", "run_as: submitter")
	})
	b.code("client", "bob")
	b.SudoUser = "bob"
	b.unchanged(func() { b.succeeds(o, "name is taken") })
}

func TestARefusalChangesNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		options Options
		prepare func(*box)
		want    string
	}{
		"no root":        {prepare: func(b *box) { b.UID = 1000 }, want: "rcd dev"},
		"no systemd":     {prepare: func(b *box) { must(b.t, os.RemoveAll(b.path("/run"))) }, want: "rcd dev"},
		"empty code":     {options: Options{Code: new("")}, want: "join code"},
		"rack":           {options: Options{Rack: "a\nb"}, want: "--rack"},
		"user":           {options: Options{RunAs: "no-such-user"}, want: "--run-as"},
		"URL":            {options: Options{Advertise: "https://box"}, want: "--advertise"},
		"wildcard":       {options: Options{Advertise: "0.0.0.0"}, want: "--advertise"},
		"a host":         {prepare: func(b *box) { b.write(agentFile, "controllers: ['127.0.0.1:1']") }, want: "join code"},
		"data in a home": {prepare: func(b *box) { b.serve.DataDir = b.path("/home/ann/rcd") }, want: controllerData},
		"data among other files": {want: "chmod 700", prepare: func(b *box) {
			b.serve.DataDir = b.path("/srv")
			b.write("/srv/www/index.html", "")
			must(b.t, os.Chmod(b.serve.DataDir, 0o755))
		}},
		"lost data": {want: os.ErrNotExist.Error(), prepare: func(b *box) {
			b.Controller = func(map[string]string) (controller.Config, error) { return b.serve, os.ErrNotExist }
		}},
		"running by hand": {want: "kill", prepare: func(b *box) {
			must(b.t, os.MkdirAll(b.serve.DataDir, 0o700))
			_, err := proc.WritePIDFile(b.path(controllerData, proc.PIDFile))
			must(b.t, err)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBox(t, "box")
			if c.prepare != nil {
				c.prepare(b)
			}
			b.unchanged(func() { b.fails(c.options, c.want) })
		})
	}
}

func TestARepeatedRunContinuesAfterEachFailure(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	for _, b.failing = range []string{"useradd", "chown -R", "start rcd-serve", "start rcd-agent"} {
		b.fails(Options{}, "simulated")
	}
	b.failing = "rc login"
	b.succeeds(Options{}, "not logged in")
	b.failing = ""
	b.succeeds(Options{}, "log in ann")
	b.runs(true, true)
	if tokens, err := b.admin().Tokens(t.Context()); err != nil || len(tokens) != 2 {
		t.Errorf("got the tokens %v (%v), want one for the host and one for ann", tokens, err)
	}
}

func TestAMachineThatHasBegunToJoinCreatesNoCluster(t *testing.T) {
	t.Parallel()
	first, b := firstMachine(t), newBox(t, "box")
	b.fails(first.code("client", "bob"), "rc login")
	b.fails(Options{}, joiningFile)
	if CheckNotJoining(b.Root, b.serve.DataDir) == nil || CheckNotJoining(b.Root, t.TempDir()) != nil {
		t.Error("want rcd serve to refuse the data directory of the unit, and no other")
	}
	b.runs(false, false)

	code := first.code("agent", "box")
	b.unchanged(func() { b.succeeds(Options{Code: code.Code, DryRun: true}) })
	b.account, b.failing = false, "useradd"
	b.fails(code, "simulated")
	b.failing = ""
	// The code loses its only use, and the credentials cannot be stored.
	must(t, os.Symlink("missing", b.path("/var")))
	b.fails(code, "store the credentials")
	must(t, os.Remove(b.path("/var")))
	b.succeeds(Options{})
	b.runs(false, true)
	b.contains(annsLogins, "")
	b.unchanged(func() {
		b.succeeds(code)
		b.succeeds(Options{})
	})
}

func TestAMemberAcceptsOnlyCodesOfItsCluster(t *testing.T) {
	t.Parallel()
	first, b := firstMachine(t), newBox(t, "box")
	b.succeeds(first.code("agent", "box"))
	foreign := firstMachine(t).code("controller", "c")
	for _, member := range []*box{first, b} {
		member.unchanged(func() { member.fails(foreign, "another cluster") })
	}
	_, err := first.admin().RotateCA(t.Context())
	must(t, err)
	b.succeeds(first.code("controller", "c"))
	b.runs(true, true)
}

func TestAHostWhoseCodeIsNoLongerValidContinuesWithoutIt(t *testing.T) {
	t.Parallel()
	first, b := firstMachine(t), newBox(t, "box")
	b.succeeds(first.code("agent", "box"))
	revoked := first.code("agent", "revoked")
	tokens, err := first.admin().Tokens(t.Context())
	must(t, err)
	for _, token := range tokens {
		if token.Name == "revoked" {
			must(t, first.admin().RevokeToken(t.Context(), token.ID))
		}
	}
	b.fails(revoked, "without a code")
	b.succeeds(Options{})
	b.runs(false, true)
}

func TestASecondControllerGetsAnAgentAndAWarning(t *testing.T) {
	t.Parallel()
	first, b := firstMachine(t), newBox(t, "second")
	code := first.code("controller", "c")
	b.succeeds(code, "two controllers")
	b.runs(true, true)
	b.unchanged(func() {
		b.succeeds(code)
		b.succeeds(Options{})
	})
	b.contains(annsLogins, "")
}

func TestAPackageWithoutGPUsGetsAnAgentOnceDevicesAreListed(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	b.GPUs, b.NVIDIA, b.account = gpus(0), false, true
	for _, name := range []string{"/usr/bin/rcd", "/usr/bin/rc-mcp", "/usr/lib/systemd/system/rcd-serve.service", controllerFile} {
		b.write(name, "")
	}
	b.succeeds(Options{Rack: "r1"}, "No GPU", "devices: [", "NVIDIA", "(1.0)", "(2.0)")
	b.runs(true, false)
	b.contains(controllerFile, "rack: r1\n"+backupLine)
	for _, name := range []string{binDir, "/etc/systemd", agentFile} {
		if exists(b.path(name)) {
			t.Errorf("want no %s", name)
		}
	}
	const listed = "run_as: per-user\ndevices: [board0]\n"
	b.write(agentFile, listed)
	b.succeeds(Options{})
	b.runs(true, true)
	b.contains(agentFile, listed)
}

func TestAControllerMadeByHandKeepsItsSecretAndDirectory(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	b.serve.DataDir = b.path("/data/rcd")
	secret := strings.Repeat("s", pki.MinSecret)
	must(t, controller.Credentials{Secret: secret}.Store(b.serve.DataDir))
	b.succeeds(Options{}, "data.conf", "RC_CONTROLLER=unix:")
	authority, err := pki.NewAuthority(secret)
	must(t, err)
	b.contains(annsLogins, "ca_pin: "+authority.Pin().String())
	if want := "chown -R --from=root rcd: " + b.serve.DataDir; !strings.Contains(strings.Join(b.changes, "\n"), want) {
		t.Errorf("want %q in %q", want, b.changes)
	}
}
