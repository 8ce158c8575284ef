package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/jepsen/addr"
)

// finished runs rcd to its end, and returns whether it has succeeded, and its output.
func finished(t *testing.T, args ...string) (ok bool, output string) {
	t.Helper()
	s := supervise(t, "", nil, args...)
	return s.cmd.Wait() == nil, s.text()
}

// checked returns the result of rcd config check, whose exit code must agree with it.
func checked(t *testing.T, args ...string) (f checkedFile) {
	t.Helper()
	ok, output := finished(t, append([]string{"config", "check", "-o", "json"}, args...)...)
	if err := json.Unmarshal([]byte(output), &f); err != nil || ok != f.Valid {
		t.Fatalf("success: %v, %v: %s", ok, err, output)
	}
	return f
}

// occupied returns an address on which the test listens.
func occupied(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

func TestConfigCheckAcceptsExactlyWhatStarts(t *testing.T) {
	const (
		starts    = "starts"
		undecided = "undecided" // the daemon does not start here, but a service could
		refused   = "refused"
		secret    = "a-secret-of-sufficient-length-012345"
		serve     = "id: c1\ndata: DATA\nlisten: 127.0.0.1:0\n"
		cluster   = "bootstrap_expect: 3\njoin: [c1=127.0.0.1:1, c2=127.0.0.1:2, c3=127.0.0.1:3]"
		identity  = `{"version":1,"node_id":"c1","incarnation":"i","cluster_id":"one"`
	)
	wide := strings.Join(strings.Split(secret, ""), "\x00") + "\x00"
	alone := fmt.Sprintf("run_as: %d\nhost: checked\ndevices: [{name: gpu0, kind: simulated}]\n", os.Getuid())
	joined := alone + fmt.Sprintf("controllers: [%s]\ntoken: s3cret\nca_pin: \"%064d\"\n", occupied(t), 2)
	for _, c := range []struct {
		name, verb, file string
		stored           map[string]string // files in the data directory
		want, cause      string
	}{
		{"new controller", serveRun, serve, nil, starts, ""},
		{"port in use", serveRun, "data: DATA\nlisten: " + occupied(t), nil, refused, "in use"},
		{"second port in use", serveRun, serve + "plain_http: " + occupied(t), nil, refused, "in use"},
		{"data in proc", serveRun, "data: /proc/rcd\nlisten: 127.0.0.1:0", nil, refused, "/proc"},
		{"damaged credentials", serveRun, serve, map[string]string{"credentials.json": "{"}, refused, "with a new secret"},
		{"damaged credentials of a member", serveRun, serve, map[string]string{"identity.json": identity + `,"joined_at":7}`, "credentials.json": "{"}, refused, "run rcd join again"},
		{"damaged identity", serveRun, serve, map[string]string{"identity.json": "{"}, refused, "is damaged"},
		{"newer data", serveRun, serve, map[string]string{"identity.json": identity + `,"feature_level":99}`}, refused, "feature level 99"},
		{"other cluster", serveRun, serve, map[string]string{"identity.json": identity + "}", "credentials.json": `{"secret":"` + secret + `","cluster_id":"two"}`}, refused, "to cluster two"},
		{"no cluster key", serveRun, serve + cluster, nil, undecided, "RCD_CLUSTER_KEY is not set"},
		{"Windows file", serveRun, "\uFEFF# caf\xe9\r\n" + serve, nil, starts, ""},
		{"Windows-1252", serveRun, serve + "cluster_key: " + secret + "\xe9", nil, refused, "save it as UTF-8"},
		{"secret in UTF-16", serveRun, serve + "webhook_url: http://127.0.0.1:1\nwebhook_secret_file: DATA/secret", map[string]string{"secret": wide}, refused, "save it as UTF-8"},
		{"certificate in UTF-16, and no cluster key", serveRun, serve + cluster + "\nhttp: 127.0.0.1:0\nhttp_cert: DATA/pem\nhttp_key: DATA/pem", map[string]string{"pem": wide}, refused, "save it as UTF-8"},
		{"agent in Windows-1252", "agent", joined + "data_dir: DATA/caf\xe9", nil, refused, "save it as UTF-8"},
		{"new agent", "agent", joined + "data_dir: DATA", nil, starts, ""},
		{"agent before join", "agent", alone + "data_dir: DATA", nil, undecided, "no controllers"},
		{"agent without token", "agent", alone + "data_dir: DATA\ncontrollers: [127.0.0.1:1]", nil, undecided, "no credentials"},
		{"agent data in proc", "agent", joined + "data_dir: /proc/rcd", nil, refused, "/proc"},
		{"damaged agent credentials", "agent", joined + "data_dir: DATA", map[string]string{"credentials.json": "{"}, refused, "run rcd join again"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			path, data := filepath.Join(t.TempDir(), c.verb+".yaml"), t.TempDir()
			writeConfig(t, path, "%s\n", strings.ReplaceAll(c.file, "DATA", data))
			for name, text := range c.stored {
				writeConfig(t, filepath.Join(data, name), "%s", text)
			}
			usual, strict := checked(t, path), checked(t, path, "--strict")
			if usual.Valid != (c.want != refused) || (len(usual.StartsIf) > 0) != (c.want == undecided) {
				t.Errorf("want %s, got %+v", c.want, usual)
			}
			if strict.Valid != (c.want == starts) || !strings.Contains(strict.Error, c.cause) {
				t.Errorf("want %s and %q, got with --strict %+v", c.want, c.cause, strict)
			}
			if entries, err := os.ReadDir(data); err != nil || len(entries) != len(c.stored) {
				t.Errorf("the check has changed the data directory: %v, %v", entries, err)
			}
			if c.want != starts {
				if ok, output := finished(t, c.verb, "--config", path); ok || !strings.Contains(output, c.cause) {
					t.Errorf("want a failure with %q, got: %s", c.cause, output)
				}
				return
			}
			supervise(t, "", nil, c.verb, "--config", path).notified("READY=1")
			if f := checked(t, path, "--strict"); !f.Valid {
				t.Errorf("while the daemon runs: %+v", f)
			}
		})
	}
}

func TestAHugeConfigurationIsNotRead(t *testing.T) {
	for _, verb := range []string{serveRun, "agent"} {
		path := filepath.Join(t.TempDir(), verb+".yaml")
		writeConfig(t, path, "")
		if err := os.Truncate(path, 1<<40); err != nil { // sparse, and larger than any memory
			t.Fatal(err)
		}
		if f := checked(t, path); f.Valid || !strings.Contains(f.Error, "larger than 1 MiB") || strings.Contains(f.Error, path) {
			t.Errorf("%s: the check gives %+v", verb, f)
		}
		if ok, output := finished(t, verb, "--config", path); ok || !strings.Contains(output, "larger than 1 MiB") {
			t.Errorf("%s: got %.200s", verb, output)
		}
	}
}

func TestConfigCheckDistinguishesThePortsOfTheRunningController(t *testing.T) {
	const format = "id: c1\ndata: %s\nlisten: %s\n"
	path, data, own := filepath.Join(t.TempDir(), "controller.yaml"), t.TempDir(), addr.Local(t, 1)[0]
	writeConfig(t, path, format, data, own)
	s := supervise(t, "", nil, serveRun, "--config", path)
	s.notified("READY=1")
	if f := checked(t, path, "--strict"); !f.Valid {
		t.Errorf("its own port: %+v", f)
	}
	writeConfig(t, path, format, data, occupied(t))
	if f := checked(t, path); f.Valid || f.Line != 3 {
		t.Errorf("the port of another program: %+v", f)
	}
	writeConfig(t, path, format, t.TempDir(), own)
	if f := checked(t, path); !f.Valid || len(f.StartsIf) != 1 {
		t.Errorf("the port of a controller with another directory: %+v", f)
	}
	if err := s.ends(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
}

func TestConfigCheckOfRootUsesThePermissionsOfTheService(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	path, data := filepath.Join(t.TempDir(), "controller.yaml"), t.TempDir()
	writeConfig(t, path, "data: %s\nlisten: 127.0.0.1:0\n", data) // only root can read it
	if err := os.Chown(data, 65534, 65534); err != nil {
		t.Fatal(err)
	}
	if f := checked(t, path); !f.Valid || len(f.StartsIf) != 1 || !strings.HasSuffix(f.StartsIf[0], path) {
		t.Errorf("%+v", f)
	}
}
