package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"rcd/wire"
)

// debugArchive returns the files in an archive of rc debug, with the profiles unpacked.
func debugArchive(t *testing.T, path string) map[string]string {
	t.Helper()
	unzip := func(data []byte, err error) []byte {
		t.Helper()
		var zip *gzip.Reader
		if err == nil {
			zip, err = gzip.NewReader(bytes.NewReader(data))
		}
		if err == nil {
			data, err = io.ReadAll(zip)
		}
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	files := map[string]string{}
	for archive := tar.NewReader(bytes.NewReader(unzip(os.ReadFile(path)))); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(archive)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(header.Name, ".pprof") {
			data = unzip(data, nil)
		}
		files[strings.TrimPrefix(header.Name, "rc-debug/")] = string(data)
	}
}

func TestDebugArchiveHasNoSecretsAndNeedsNoLeader(t *testing.T) {
	t.Parallel()
	canaries := map[string]string{}
	canary := func(what string) string {
		canaries[what] = "canary" + rand.Text()
		return canaries[what]
	}
	reply := canary("response to a webhook")
	chat := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A webhook is dropped, with an alarm, if the receiver accepts others meanwhile.
		if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte("box:gpu0")) {
			http.Error(w, reply, http.StatusBadRequest)
		}
	}))
	defer chat.Close()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2, Env: []string{"RC_WEBHOOK_URL=" + chat.URL + "/" + canary("webhook URL")}})
	ann := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", "ann", "--secret"))
	canaries["token"], canaries["cluster key"], canaries["webhook receiver"] = ann, c.Key, chat.URL
	output := canary("output")
	script := fmt.Sprintf("echo %s''%s $HF_TOKEN $PLAIN; exit 3 # %s", output[:9], output[9:], canary("command line"))
	job, stdout, stderr := c.RC(t.Context(), "run", "--name", canary("name"), "--env", "PLAIN="+canary("variable"), "--secret", "HF_TOKEN", "--", "sh", "-c", script)
	job.Env = append(c.Env(ann), "HF_TOKEN="+canary("secret"))
	exit := job.Run()
	if !strings.Contains(stdout.String(), output) {
		t.Fatalf("the job has not run: %v\n%s%s", exit, stdout, stderr)
	}
	fault := fmt.Appendf(nil, `{"reason":%q}`, canary("fault"))
	for _, device := range []string{"box:gpu0", "box:gpu1"} {
		if status, body, err := c.Do(c.Leader(), http.MethodPost, "/v1/devices/"+device+"/fault", device, fault); err != nil || status >= 300 {
			t.Fatalf("report a fault: %d %s, %v", status, body, err)
		}
	}
	c.Eventually("an alarm about webhooks", func() error {
		_, body, err := c.Get(c.Leader(), "/v1/raft/status")
		if err == nil && !bytes.Contains(body, []byte(`"code":"webhook`)) {
			err = fmt.Errorf("none in %s", body)
		}
		return err
	})

	dir := t.TempDir()
	refused, _, stderr := c.RC(t.Context(), "debug", filepath.Join(dir, "ann"))
	refused.Env = c.Env(ann)
	if err := refused.Run(); err == nil || !strings.Contains(stderr.String(), "for administrators") {
		t.Errorf("rc debug of a client: %v\n%s", err, stderr)
	}

	check := func(path string, up ...*Node) map[string]string {
		t.Helper()
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Fatalf("the archive must be private: %v, %v", info, err)
		}
		files := debugArchive(t, path)
		wanted := map[string]string{
			"versions/rc.json": `"go"`, "versions/controllers.json": "feature_level", "versions/hosts.json": "box", "settings.json": "finished_age_ms", "peers.json": "c3",
		}
		for _, n := range up {
			for name, text := range map[string]string{
				"status.json": "device_quarantined", "raft.json": `"node": "` + n.ID, "journal.json": "ann submitted job j-1",
				"goroutines.txt": "rcd/controller.", "heap.pprof": "inuse_space", "cpu.pprof": "nanoseconds",
			} {
				wanted["controllers/"+n.ID+"/"+name] = text
			}
		}
		for name, text := range wanted {
			if !strings.Contains(files[name], text) {
				t.Errorf("%s lacks %q: %.500s\nmissing: %s", name, text, files[name], files["missing.json"])
			}
		}
		argument := regexp.MustCompile(`[({ ]0x[0-9a-f]+\??[,)}]`)
		for name, text := range files {
			for what, value := range canaries {
				if strings.Contains(text, value) {
					t.Errorf("%s contains the %s", name, what)
				}
			}
			if strings.HasSuffix(name, ".txt") && argument.MatchString(text) {
				t.Errorf("%s contains the argument %s", name, argument.FindString(text))
			}
		}
		return files
	}
	whole := filepath.Join(dir, "whole")
	c.MustRC("debug", "--seconds", "1", whole)
	if missing := check(whole, c.Nodes...)["missing.json"]; missing != "[]\n" {
		t.Errorf("missing: %s", missing)
	}

	// The only controller that runs is on another machine.
	here, other, last := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	awaitKey(c, here, c.Pin())
	here.End(syscall.SIGKILL)
	other.End(syscall.SIGKILL)
	partial := filepath.Join(dir, "partial")
	out, err := atSocket(c, here, "debug", "--seconds", "1", "-o", "json", partial)
	if err != nil {
		t.Fatal(err)
	}
	var result struct {
		File    string
		Missing []struct{ Controller string }
	}
	if err := json.Unmarshal([]byte(out), &result); err != nil || result.File != partial {
		t.Fatalf("%v\n%s", err, out)
	}
	lacking := map[string]bool{}
	for _, m := range result.Missing {
		lacking[m.Controller] = true
	}
	if len(lacking) != 2 || !lacking[here.ID] || !lacking[other.ID] {
		t.Errorf("want only %s and %s to be missing:\n%s", here.ID, other.ID, out)
	}
	if status := check(partial, last)["controllers/"+last.ID+"/status.json"]; !strings.Contains(status, string(wire.Unavailable)) {
		t.Errorf("the cluster has a leader:\n%s", status)
	}
	here.Start(t)
	other.Start(t)
}
