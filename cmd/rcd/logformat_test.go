package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// wantRecords fails unless each line is a log record in JSON.
func wantRecords(t *testing.T, output string) {
	t.Helper()
	for line := range strings.SplitSeq(strings.TrimSuffix(output, "\n"), "\n") {
		var record struct{ Time, Level, Msg string }
		if err := json.Unmarshal([]byte(line), &record); err != nil || record.Time == "" || record.Level == "" || record.Msg == "" {
			t.Errorf("no record (%v): %s", err, line)
		}
	}
}

func TestEveryLineOfADaemonIsJSON(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	serve, agent := filepath.Join(dir, "controller.yaml"), filepath.Join(dir, "agent.yaml")
	writeConfig(t, serve, "id: c1\ndata: %s/c1\nlisten: 127.0.0.1:0\nlog_format: json\nlog_level: debug\n", dir)
	writeConfig(t, agent, "run_as: %d\nhost: json\ndata_dir: %s/agent\ndevices: [{name: gpu0, kind: simulated}]\ncontrollers: [%s]\ntoken: s3cret\nca_pin: \"%064d\"\nlog_format: json\n",
		os.Getuid(), dir, occupied(t), 3)
	for _, c := range []struct{ args, texts []string }{
		{[]string{serveRun, "--config", serve}, []string{`"msg":"raft: `, `"join_code":"rcj1_`}},
		{[]string{"agent", "-c", agent}, []string{`"msg":`}},
	} {
		s := supervise(t, "", nil, c.args...)
		s.notified("READY=1")
		for _, text := range c.texts {
			s.logs(text)
		}
		if err := s.ends(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		wantRecords(t, s.text())
	}
}

func TestAnErrorAtTheStartHasTheFormatOfTheLog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	typo, missing := filepath.Join(dir, "typo.yaml"), filepath.Join(dir, "missing.yaml")
	writeConfig(t, typo, "unknown: 1\nlog_format: json\n")
	for _, verb := range []string{serveRun, "agent"} {
		for _, c := range []struct {
			env  string
			args []string
			want logFormat
		}{
			{"", []string{"--config=" + typo}, logJSON},
			{"", []string{"-c" + typo, "--log-format", "text"}, logText},
			{"text", []string{"-c", typo}, logText},
			{"json", []string{"-c", missing}, logJSON},
			{"text", []string{"-c", missing, "--nonsense", "--log-format=json"}, logJSON},
		} {
			s := supervise(t, "", []string{"RCD_LOG_FORMAT=" + c.env}, append([]string{verb}, c.args...)...)
			switch err := s.cmd.Wait(); {
			case err == nil:
				t.Errorf("%s %+v has no error", verb, c)
			case c.want == logJSON:
				wantRecords(t, s.text())
			case !strings.HasPrefix(s.text(), "rcd: "):
				t.Errorf("%s %+v: %s", verb, c, s.text())
			}
		}
	}
}

func TestTheRefusalOfTheFirstFormatHasTheFormatOfTheLog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "agent.yaml")
	writeConfig(t, path, "data_dir: %q\nlog_format: json\n", dir)
	writeConfig(t, filepath.Join(dir, "cluster.cbor"), "of an agent that stored no host name")
	ok, output := finished(t, "agent", "--config", path)
	if ok || !strings.Contains(output, "scripts/migrate") {
		t.Errorf("the agent has printed: %s", output)
	}
	wantRecords(t, output)
}

func TestJSONHasTheValuesOfTheTextFormat(t *testing.T) {
	var out strings.Builder
	logJSON.logger(&out, nil).Warn("slow", "after", 1500*time.Millisecond, "index", 7, "err", fmt.Errorf("write: %w", syscall.EIO))
	if want := `"level":"WARN","msg":"slow","after":"1.5s","index":7,"err":"write: input/output error"}`; !strings.Contains(out.String(), want) {
		t.Errorf("got %s, want %s", &out, want)
	}
}
