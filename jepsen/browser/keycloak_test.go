package browser

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"rcd/internal/auth/signin"
	"rcd/jepsen/e2e"
)

const keycloakVersion = "26.7.3"

// staffRealm has the client of the guide. Its refresh tokens work once, and it requires PKCE.
// zoe is a realm administrator, and guest belongs to another group named gpu. kim lacks the role offline_access.
const staffRealm = `{"realm": "staff", "enabled": true, "revokeRefreshToken": true, "groups": [{"name": "gpu"}, {"name": "vision"},
  {"name": "guests", "subGroups": [{"name": "gpu"}]}],
"clients": [{"clientId": "rc", "publicClient": true, "fullScopeAllowed": false, "standardFlowEnabled": true, "redirectUris": ["http://127.0.0.1/callback"],
  "attributes": {"oauth2.device.authorization.grant.enabled": "true", "pkce.code.challenge.method": "S256"},
  "protocolMappers": [{"name": "groups", "protocol": "openid-connect", "protocolMapper": "oidc-group-membership-mapper",
    "config": {"claim.name": "groups", "full.path": "true", "id.token.claim": "true", "userinfo.token.claim": "true"}}]}],
"users": [{"username": "zoe", "enabled": true, "email": "zoe@example.org", "firstName": "Z", "lastName": "Z", "groups": ["/gpu", "/vision"],
  "clientRoles": {"realm-management": ["realm-admin"]},
  "realmRoles": ["default-roles-staff"], "credentials": [{"type": "password", "value": "secret"}]},
  {"username": "kim", "enabled": true, "email": "kim@example.org", "firstName": "K", "lastName": "K", "groups": ["/gpu"],
  "credentials": [{"type": "password", "value": "secret"}]},
  {"username": "guest", "enabled": true, "email": "guest@example.org", "firstName": "G", "lastName": "G", "groups": ["/guests/gpu"],
  "realmRoles": ["default-roles-staff"], "credentials": [{"type": "password", "value": "secret"}]}]}`

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// downloadKeycloak returns the path of Keycloak's archive, which Maven downloads once.
func downloadKeycloak(t *testing.T) string {
	home, err := os.UserHomeDir()
	must(t, err)
	repository := filepath.Join(home, ".m2/repository")
	archive := filepath.Join(repository, "org/keycloak/keycloak-quarkus-dist", keycloakVersion, "keycloak-quarkus-dist-"+keycloakVersion+".tar.gz")
	if _, err := os.Stat(archive); err == nil {
		return archive
	}
	get := exec.CommandContext(t.Context(), "mvn", "--batch-mode", "--quiet", "dependency:get", "-Dmaven.repo.local="+repository,
		"-Dartifact=org.keycloak:keycloak-quarkus-dist:"+keycloakVersion+":tar.gz", "-Dtransitive=false")
	if out, err := get.CombinedOutput(); err != nil {
		t.Fatalf("download Keycloak: %v; outside scripts/with-engine, run: go test ./jepsen/browser -run TestDownloadsAreCached\n%s", err, out)
	}
	return archive
}

// .ci/run runs this test to fill the download cache before it enters a network without internet
// access.
func TestDownloadsAreCached(t *testing.T) {
	_, err := os.Stat(downloadKeycloak(t))
	must(t, err)
}

// startKeycloak returns the origin of a Keycloak with staffRealm.
func startKeycloak(t *testing.T, c *e2e.Cluster) string {
	dir := t.TempDir()
	unpack := exec.Command("sh", "-ec", `tar xzf "$0" --strip-components 1; mkdir -p data/import; cat >data/import/staff-realm.json`, downloadKeycloak(t))
	unpack.Dir, unpack.Stdin, unpack.Stdout, unpack.Stderr = dir, strings.NewReader(staffRealm), t.Output(), t.Output()
	must(t, unpack.Run())
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, free.Close())
	_, port, _ := net.SplitHostPort(free.Addr().String())
	server := exec.CommandContext(t.Context(), filepath.Join(dir, "bin/kc.sh"), "start-dev", "--http-host", "127.0.0.1", "--http-port", port, "--import-realm")
	server.Stdout, server.Stderr, server.SysProcAttr = t.Output(), t.Output(), &syscall.SysProcAttr{Setpgid: true}
	server.Cancel = func() error { return syscall.Kill(-server.Process.Pid, syscall.SIGKILL) }
	must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	origin := "http://" + free.Addr().String()
	c.Timeout = 5 * time.Minute
	c.Eventually("the start of Keycloak", func() error {
		resp, err := http.Get(origin + "/realms/staff")
		if err != nil {
			return err
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("status %d", resp.StatusCode)
		}
		return nil
	})
	return origin
}

func TestTheGuideForTheSignInWorksWithKeycloak(t *testing.T) {
	findBrowser(t)
	programs, err := e2e.Build(t.TempDir())
	must(t, err)
	c := e2e.Start(t, programs, e2e.Options{Controllers: 1, Devices: 1})
	origin := startKeycloak(t, c)
	guide, err := os.ReadFile("../../docs/operate/sign-in.md")
	must(t, err)
	var printed string
	for _, line := range regexp.MustCompile(`(?m)^rc (issuer set staff|group set) .*`).FindAllString(string(guide), -1) {
		printed += c.MustRC(strings.Fields(strings.Replace(line, "https://id.example.org", origin, 1))[1:]...) + "\n"
	}
	t.Log(printed)
	for _, flow := range []string{"browser", "device"} {
		t.Run(flow, func(t *testing.T) {
			home := t.TempDir()
			rc := func(args ...string) *exec.Cmd {
				cmd := exec.CommandContext(t.Context(), programs.RC, args...)
				cmd.Env = []string{"RC_CONFIG=" + filepath.Join(home, "config.yaml"), "HOME=" + home}
				return cmd
			}
			login := []string{"login", regexp.MustCompile(`rcj1_\S+`).FindString(printed), "--flow", flow}
			if out, err := signInWith(t, rc(login...), "guest", flow == "device"); err == nil || !strings.Contains(out, "requires groups=/gpu") {
				t.Fatalf("a member of /guests/gpu got %v, want a refusal that names the required group", err)
			}
			_, err := signInWith(t, rc(login...), "zoe", flow == "device")
			must(t, err)
			records, _ := filepath.Glob(filepath.Join(home, "sign-in-*.json"))
			for range 2 { // the second refresh needs the token from the first
				record, err := signin.Read(records[0])
				must(t, err)
				must(t, record.Store(records[0], -1))
				if out, err := rc("whoami").CombinedOutput(); err != nil || !regexp.MustCompile(`(?s)zoe.*vision`).Match(out) {
					t.Fatalf("%v: %s", err, out)
				}
			}
			must(t, rc("run", "-n", "--", "true").Run())
			if flow == "device" {
				refreshesInTheBackground(t, c, rc("events"), records[0])
			}
			wantNoAdminAccess(t, origin, records[0])
			wantLogoutToRevoke(t, rc("logout"), origin, records[0])

			if out, err := signInWith(t, rc(login...), "kim", flow == "device"); err != nil || !strings.Contains(out, "without offline access") {
				t.Fatalf("a user without offline_access got %v, want a sign-in with a notice", err)
			}
			records, _ = filepath.Glob(filepath.Join(home, "sign-in-*.json"))
			record, err := signin.Read(records[0])
			must(t, err)
			must(t, record.Store(records[0], -1))
			if out, err := rc("whoami").CombinedOutput(); err != nil || !strings.Contains(string(out), "kim") {
				t.Fatalf("a refresh without offline_access: %v: %s", err, out)
			}
			wantLogoutToRevoke(t, rc("logout"), origin, records[0])
		})
	}
	t.Log("\n" + c.MustRC("token", "list") + "\n" + c.MustRC("issuer", "people"))
}

type tokenResponse struct {
	Access  string `json:"access_token"`
	Refresh string `json:"refresh_token"`
	Error   string `json:"error"`
}

// redeem consumes a refresh token.
func redeem(t *testing.T, origin, refresh string) (tokens tokenResponse) {
	resp, err := http.PostForm(origin+"/realms/staff/protocol/openid-connect/token",
		url.Values{"grant_type": {"refresh_token"}, "client_id": {"rc"}, "refresh_token": {refresh}})
	must(t, err)
	must(t, json.NewDecoder(resp.Body).Decode(&tokens))
	must(t, resp.Body.Close())
	return tokens
}

// wantLogoutToRevoke checks that Keycloak refuses the unused refresh token at path after a logout.
func wantLogoutToRevoke(t *testing.T, logout *exec.Cmd, origin, path string) {
	record, err := signin.Read(path)
	must(t, err)
	if out, err := logout.CombinedOutput(); err != nil || !strings.Contains(string(out), "revoked the refresh token") {
		t.Fatalf("rc logout: %v: %s", err, out)
	}
	if got := redeem(t, origin, record.Refresh).Error; got != "invalid_grant" {
		t.Errorf("a refresh after the logout got the error %q, want invalid_grant", got)
	}
}

// wantNoAdminAccess checks that a stored sign-in does not open Keycloak's admin API.
func wantNoAdminAccess(t *testing.T, origin, path string) {
	record, err := signin.Read(path)
	must(t, err)
	tokens := redeem(t, origin, record.Refresh)
	record.Refresh = tokens.Refresh
	must(t, record.Store(path, 3600))
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, origin+"/admin/realms/staff/users", nil)
	must(t, err)
	request.Header.Set("Authorization", "Bearer "+tokens.Access)
	resp, err := http.DefaultClient.Do(request)
	must(t, err)
	must(t, resp.Body.Close())
	if resp.StatusCode != http.StatusForbidden { // an invalid token would get 401
		t.Errorf("the admin API responded with status %d, want 403", resp.StatusCode)
	}
}

// refreshesInTheBackground starts a command that sends no further request, shortly before a refresh is due.
func refreshesInTheBackground(t *testing.T, c *e2e.Cluster, stream *exec.Cmd, path string) {
	record, err := signin.Read(path)
	must(t, err)
	must(t, record.Store(path, 330))
	must(t, stream.Start())
	t.Cleanup(func() { _ = stream.Wait() })
	c.Eventually("a refresh during a stream", func() error {
		if record, _ := signin.Read(path); time.Until(record.Expires) < time.Hour {
			return fmt.Errorf("the token ends at %s", record.Expires)
		}
		return nil
	})
}

// signInWith runs rc login, and signs in on the page that it prints. It returns the command's stderr and error.
func signInWith(t *testing.T, login *exec.Cmd, user string, asksConsent bool) (string, error) {
	var out strings.Builder
	stderr, err := login.StderrPipe()
	must(t, err)
	must(t, login.Start())
	for lines := bufio.NewScanner(io.TeeReader(stderr, io.MultiWriter(&out, t.Output()))); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "http") {
			b := open(t, "")     // without cookies, so that a second attempt also shows the form
			b.expectErrors(true) // the pages are not ours
			b.do(chromedp.Navigate(lines.Text()))
			b.waitsFor("the form", `(username.value = "`+user+`", password.value = "secret", true)`)
			b.click("#kc-login")
			if asksConsent {
				b.click("[name=accept]")
			} else {
				b.waits("the last page", "body", "return to rc")
			}
		}
	}
	return out.String(), login.Wait()
}
