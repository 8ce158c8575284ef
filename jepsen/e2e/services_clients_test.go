package e2e

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rcd/docs"
)

func needPython(t *testing.T, modules ...string) {
	t.Helper()
	for _, module := range modules {
		if exec.Command(systemPython, "-c", "import "+module).Run() != nil {
			t.Skipf("install python3-%s", module)
		}
	}
}

// systemCAs is the trust store that the manual names. The test replaces it with the CA of its public site.
const systemCAs = "/etc/ssl/certs/ca-certificates.crt"

// callWithEachClient prints the status of the service and of a public site, for each client. The public CAs of
// Node.js are built in, so a flag replaces them.
const callWithEachClient = `
for url in "$SERVICE" "$PUBLIC"; do
	for library in requests httpx; do
		python3 -c "import $library; print($library.get('$url', headers={'X-Api-Key': '$RC_TOKEN'}).status_code)"
	done
	SSL_CERT_FILE=public.pem node --use-openssl-ca -e \
		"fetch('$url', {headers: {'X-Api-Key': '$RC_TOKEN'}}).then(r => console.log(r.status))"
done`

func TestTheLinesOfTheManualMakeClientsTrustTheClusterAndPublicSites(t *testing.T) {
	needPython(t, "requests", "httpx")
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("install nodejs")
	}
	t.Parallel()
	_, section, _ := strings.Cut(page(t, "docs/reference/services.md"), "### Certificates")
	blocks := docs.Blocks(section)
	if len(blocks) == 0 || !strings.Contains(blocks[0].Text, systemCAs) {
		t.Fatalf("the page has no commands that extend %s", systemCAs)
	}
	public := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer public.Close()
	dir := filesIn(t, t.TempDir(), map[string]string{
		"public.pem": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: public.Certificate().Raw})),
	})
	s := newModelServer(Start(t, bin, Options{Controllers: 1, Devices: 1}))
	s.set()
	cmd, stdout, stderr := s.shell(t, dir, AdminToken, strings.ReplaceAll(blocks[0].Text, systemCAs, "public.pem")+callWithEachClient)
	cmd.Env = append(cmd.Env, "SERVICE=https://"+s.Nodes[0].Addr+"/s/model/", "PUBLIC="+public.URL,
		"PATH="+filepath.Dir(bin.RC)+":"+filepath.Dir(systemPython)+":"+os.Getenv("PATH"))
	if err := cmd.Run(); err != nil || stdout.String() != strings.Repeat("200\n", 6) {
		t.Errorf("want 200 six times, got %q; error %v: %s", stdout, err, stderr)
	}
}

const tornadoServer = `
import os, tornado.ioloop, tornado.web, tornado.websocket
class Greet(tornado.websocket.WebSocketHandler):
    def open(self):
        self.write_message("hello")
tornado.web.Application([("/", Greet)]).listen(int(os.environ["PORT"]), "127.0.0.1")
tornado.ioloop.IOLoop.current().start()`

// socketClient connects with the Origin that the library chooses, and with that of another site.
const socketClient = `
import sys, websocket
for origin in None, "https://example.com":
    try:
        print(websocket.create_connection(sys.argv[1], header=[sys.argv[2]], origin=origin).recv())
    except websocket.WebSocketBadStatusException as refused:
        print(refused.status_code)`

func TestTornadoAcceptsAWebSocketUnlessItIsFromAnotherSite(t *testing.T) {
	needPython(t, "tornado", "websocket")
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.MustRC("service", "set", "greet", "--", systemPython, "-c", tornadoServer)
	url := strings.Replace(c.Nodes[0].URL, "http", "ws", 1) + "/s/greet/"
	cmd := exec.CommandContext(t.Context(), systemPython, "-c", socketClient, url, "Authorization: Bearer "+AdminToken)
	cmd.Env = c.Env(AdminToken)
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "hello\n403\n" {
		t.Errorf("want hello and 403, got %q; error %v", out, err)
	}
}
