package e2e

import (
	"encoding/pem"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// applyIssuerRecipe runs the guide's command for an issuer against v, and returns the link.
// edits are pairs of old and new text.
func (d *desk) applyIssuerRecipe(v *vendor, issuer, wantMessage string, edits ...string) string {
	d.t.Helper()
	line := regexp.MustCompile(`(?m)^rc issuer set ` + issuer + ` .*`).FindString(page(d.t, "docs/operate/sign-in.md"))
	line = regexp.MustCompile(`https://[^/ ]+`).ReplaceAllString(strings.NewReplacer(edits...).Replace(line), v.server.URL)
	d.write("ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: v.server.Certificate().Raw})))
	args := append(strings.Fields(line)[1:], "--ca", filepath.Join(d.dir, "ca.pem"))
	d.UntilRC(args...) // a new cluster has yet to raise its feature level
	_, link, _ := strings.Cut(d.rc(0, wantMessage, args...), "rc login ")
	return link
}

func (d *desk) logOut(wantMessage string) {
	d.t.Helper()
	d.rc(0, wantMessage, "logout")
	if left, _ := filepath.Glob(filepath.Join(d.dir, "sign-in-*")); len(left) > 0 {
		d.t.Errorf("rc logout left %q", left)
	}
}

// signInAndRefresh returns a new machine on which the account "member" is logged in.
func (c *Cluster) signInAndRefresh(t *testing.T, v *vendor, link, flow, want string) *desk {
	t.Helper()
	d := c.ownMachine(t)
	d.signIn(v, "member", want, link, "--flow", flow)
	d.ageSignIn(-time.Hour)
	d.rc(0, "", "whoami")
	return d
}

func TestSignInRecipes(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	t.Run("Google", c.checkGoogleRecipe)
	t.Run("Entra", c.checkEntraRecipe)
	t.Run("Okta", c.checkOktaRecipe)
	t.Run("Keycloak without offline access", func(t *testing.T) {
		v := &vendor{path: "/realms/staff", scopes: "openid profile email offline_access", deviceField: "verification_uri", offlineDenied: true,
			accounts: map[string]claimSet{"member": {"preferred_username": "kim", "groups": []string{"/gpu"}}}}
		v.start(t)
		link := c.desk(t).applyIssuerRecipe(v, "staff", "")
		laptop := c.signInAndRefresh(t, v, link, "browser", "without offline access")
		server := c.signInAndRefresh(t, v, link, "device", "without offline access")
		c.Leader().End(syscall.SIGKILL)
		before := v.grantCount()
		server.logOut("the cluster did not respond")
		if got := v.grantCount(); got != before-1 {
			t.Errorf("the provider has %d grants after a logout without a quorum, want %d", got, before-1)
		}
		v.server.Close()
		laptop.logOut("deleted but not revoked")
	})
}

func (c *Cluster) checkGoogleRecipe(t *testing.T) {
	v := &vendor{scopes: "openid email profile", secret: "CLIENT_SECRET", accounts: map[string]claimSet{
		"member":   {"email": "gil@example.org", "email_verified": true, "hd": "example.org"},
		"personal": {"email": "gil@example.org", "email_verified": true},
	}}
	v.start(t)
	admin, user := c.desk(t), c.ownMachine(t)
	user.signIn(v, "member", "--client-secret", admin.applyIssuerRecipe(v, "google", "", "--client-secret CLIENT_SECRET", ""))
	link := admin.applyIssuerRecipe(v, "google", "can read the client secret")
	user.signIn(v, "personal", "requires hd=example.org", link)
	user.signIn(v, "member", "use --flow browser", link, "--flow", "device")
	user.env = append(user.env, "SSH_CONNECTION=remote")
	user.signIn(v, "member", "ssh -L", link)
	user.logOut("could also sign out your other machines")
	c.signInAndRefresh(t, v, link, "browser", "logged in as gil@example.org")

	v.mu.Lock()
	v.deviceField = "verification_url" // a client for limited-input devices
	v.mu.Unlock()
	c.signInAndRefresh(t, v, link, "device", "logged in as gil@example.org")
}

func (c *Cluster) checkEntraRecipe(t *testing.T) {
	const eva = "eva@example.org"
	account := func(upn string, acct int) claimSet {
		return claimSet{"upn": upn, "acct": acct, "email": eva, "preferred_username": eva, "roles": []string{"gpu"},
			"_claim_names": claimSet{"groups": "src1"}, "_claim_sources": claimSet{"src1": claimSet{}}}
	}
	v := &vendor{path: "/TENANT_ID/v2.0", scopes: "openid profile email offline_access", deviceField: "verification_uri", noRevocation: true,
		accounts: map[string]claimSet{"member": account(eva, 0), "guest": account(eva, 1), "colleague": account("max@example.org", 0), "successor": account(eva, 0)}}
	v.start(t)
	admin, user := c.desk(t), c.ownMachine(t)
	user.signIn(v, "member", "--fixed-names", admin.applyIssuerRecipe(v, "entra", "", "--fixed-names", ""))
	user.signIn(v, "colleague", "--name-claim upn", admin.applyIssuerRecipe(v, "entra", "", "upn", "email"))
	user.signIn(v, "member", "too many values", admin.applyIssuerRecipe(v, "entra", "", "roles=", "groups="))
	link := admin.applyIssuerRecipe(v, "entra", "")
	user.signIn(v, "guest", "requires acct=0", link)
	user.signIn(v, "colleague", "logged in as max@example.org", link)
	c.signInAndRefresh(t, v, link, "device", "logged in as "+eva).logOut("does not support revocation")
	user.signIn(v, "successor", "is taken", link)
}

func (c *Cluster) checkOktaRecipe(t *testing.T) {
	const oli = "oli@example.org"
	v := &vendor{scopes: "openid profile email offline_access groups", deviceField: "verification_uri", thin: true,
		redirects: regexp.MustCompile(`http://127.0.0.1[:0-9]*/callback`).FindAllString(page(t, "docs/operate/sign-in.md"), -1),
		accounts: map[string]claimSet{
			"member":    {"preferred_username": oli, "email": oli, "email_verified": true, "groups": []string{"gpu"}},
			"colleague": {"preferred_username": oli, "email": "max@example.org", "email_verified": true, "groups": []string{"gpu"}},
		}}
	v.start(t)
	admin := c.desk(t)
	c.ownMachine(t).signIn(v, "colleague", "not verified as yours", admin.applyIssuerRecipe(v, "okta", "", "--fixed-names", ""))
	link := admin.applyIssuerRecipe(v, "okta", "")
	server := c.signInAndRefresh(t, v, link, "device", "logged in as "+oli)
	before := v.grantCount()
	laptop := c.signInAndRefresh(t, v, link, "browser", "logged in as "+oli)
	laptop.signIn(v, "member", "logged in") // the replaced login's refresh token stays on disk
	program := c.desk(t)
	program.env = []string{"RC_TOKEN=" + laptop.rc(0, "", "whoami", "--token")}
	program.rc(0, "", "whoami")
	laptop.logOut("revoked the refresh token")
	if got := v.grantCount(); got != before {
		t.Errorf("the provider has %d grants after the logout, want %d", got, before)
	}
	program.rc(77, "revoked", "whoami")
	server.ageSignIn(-time.Hour)
	server.rc(0, "", "whoami")
}
