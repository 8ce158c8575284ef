package e2e

import (
	"bufio"
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/internal/auth/signin"
)

// ownMachine returns a desk that has only what rc login stores.
func (c *Cluster) ownMachine(t *testing.T) *desk {
	d := c.desk(t)
	d.env = []string{"RC_CONTROLLER=", "RC_TOKEN=", "RC_CONFIG=" + filepath.Join(d.dir, "config.yaml"), "BROWSER=true"}
	return d
}

// addIssuer returns a provider and its link.
func (d *desk) addIssuer() (*provider, string) {
	p, ca := startProvider(d.t)
	d.write("ca.pem", ca)
	out := d.UntilRC("issuer", "set", "staff", p.server.URL, "--client", "rc", "--name-claim", "preferred_username", "--require", "groups=gpu", "--ca", filepath.Join(d.dir, "ca.pem"))
	_, link, _ := strings.Cut(out, "rc login ")
	return p, strings.TrimSpace(link)
}

// signInPage completes a sign-in on the page that rc login prints.
type signInPage interface {
	visit(ctx context.Context, page, account string) error
}

// signIn runs rc login for an account, and requires a text in its output.
func (d *desk) signIn(p signInPage, account, want string, args ...string) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), 2*time.Minute)
	defer cancel()
	cmd, _, _ := d.RC(ctx, append([]string{"login"}, args...)...)
	cmd.Env, cmd.Stdout = append(cmd.Env, d.env...), nil
	pipe, _ := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	var out strings.Builder
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		out.WriteString(lines.Text() + "\n")
		if strings.HasPrefix(lines.Text(), "https://") {
			if err := p.visit(ctx, lines.Text(), account); err != nil {
				d.t.Fatal(err)
			}
		}
	}
	err := cmd.Wait()
	if !strings.Contains(out.String(), want) {
		d.t.Fatalf("%s: %v, want %q:\n%s", account, err, want, &out)
	}
}

// ageSignIn lets rc believe that its token ends after a time.
func (d *desk) ageSignIn(left time.Duration) {
	paths, _ := filepath.Glob(filepath.Join(d.dir, "sign-in-*.json"))
	if len(paths) == 0 {
		d.t.Fatal("no sign-in is stored")
	}
	for _, path := range paths {
		record, err := signin.Read(path)
		if err == nil {
			err = record.Store(path, int64(left.Seconds()))
		}
		if err != nil {
			d.t.Fatal(err)
		}
	}
}

func TestPeopleSignInAndLeave(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	admin, zoe, bob := c.desk(t), c.ownMachine(t), c.ownMachine(t)
	p, link := admin.addIssuer()
	admin.rc(0, "", "group", "set", "vision", "--claim", "groups=vision", "--hosts", "box")
	zoe.signIn(p, "visitor", "requires groups=gpu", link)
	zoe.signIn(p, "zoe", "logged in as zoe (client)", link)
	zoe.rc(0, "", "run", "-n", "--", "true")
	bob.rc(0, "", "login", admin.rc(0, "", "token", "create", "--role", "admin", "--name", "bob", "--valid", "7d"))
	c.ownMachine(t).signIn(p, "bob/2", "the name bob is taken", link)

	c.Leader().End(syscall.SIGKILL)
	bob.signIn(p, "bob", "logged in as bob (client)", link, "--flow", "device")
	if list := bob.rc(0, "", "--context", "default-earlier", "token", "list"); !strings.Contains(list, "bypassed") {
		t.Errorf("the earlier token is not marked:\n%s", list)
	}
	zoe.ageSignIn(-time.Hour)
	var commands sync.WaitGroup
	for range 4 {
		commands.Go(func() { zoe.rc(0, "", "whoami") })
	}
	commands.Wait()
	if p.refreshes.Load() != 1 {
		t.Errorf("concurrent commands have refreshed %d times", p.refreshes.Load())
	}

	p.down.Store(true)
	zoe.ageSignIn(4 * time.Minute)
	zoe.rc(0, "", "run", "--detach", "--", "sleep", "600")
	p.down.Store(false)
	admin.rc(0, "rc issuer unblock zoe", "token", "revoke", "zoe")
	admin.rc(0, "job tokens stay valid until you run: rc kill --user zoe", "token", "revoke", "zoe")
	if list := admin.rc(0, "", "issuer", "people", "--lapsed"); !strings.Contains(list, "j-2") || strings.Contains(list, "bob") {
		t.Errorf("want only the job of zoe:\n%s", list)
	}
	zoe.signIn(p, "zoe", "has revoked the access of zoe")
	admin.rc(0, "", "issuer", "unblock", "zoe")
	zoe.ageSignIn(12 * time.Hour) // only the controller knows that the token is gone
	zoe.rc(77, "this token was revoked", "kill", "j-2")
	zoe.signIn(p, "zoe", "logged in as zoe (client)")
	zoe.rc(0, "", "kill", "j-2")

	p.removed.Store(true)
	zoe.ageSignIn(-time.Hour)
	zoe.rc(77, "your sign-in has ended", "whoami")
}

func TestASignedInNameNeedsAConfirmationToBeAUnixAccount(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("run_as: submitter needs root")
	}
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	config := filepath.Join(c.Dir, "agent.yaml")
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	writeText(t, config, strings.Replace(string(text), "name: gpu1,", "name: gpu1, run_as: submitter,", 1))
	c.Agent.End(syscall.SIGTERM)
	c.Agent.Start(t)
	admin, person, stranger := c.desk(t), c.ownMachine(t), c.ownMachine(t)
	p, link := admin.addIssuer()
	stranger.signIn(p, "no-such-account/2", "logged in", link)
	job := []string{"run", "-n", "--device", "box:gpu1", "--", "true"}
	bind := []string{"issuer", "bind", "no-such-account", "--issuer", "staff", "--subject", "no-such-account"}
	admin.rc(125, "rc token revoke no-such-account && rc kill --user no-such-account", bind...)
	stranger.rc(126, "rc issuer bind no-such-account --issuer ISSUER --subject ID", job...)

	admin.rc(0, "", "token", "revoke", "no-such-account")
	admin.rc(0, "", "kill", "--user", "no-such-account")
	admin.rc(0, "", append(bind, "--replace")...)
	admin.rc(0, "", "issuer", "unblock", "no-such-account")
	stranger.rc(77, "is taken", "whoami")
	person.signIn(p, "no-such-account", "logged in", link)
	person.rc(126, "its host has no account", job...)

	// A name that its owner already holds only needs to be confirmed.
	for name, flags := range map[string][]string{"checked": {"--issuer", "staff", "--subject", "checked"}, "unchecked": nil} {
		owner := c.ownMachine(t)
		owner.signIn(p, name, "logged in", link)
		admin.rc(0, "", append([]string{"issuer", "bind", name}, flags...)...)
		owner.rc(126, "its host has no account", job...)
	}
}
