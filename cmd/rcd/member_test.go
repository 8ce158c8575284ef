package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"rcd/controller"
	"rcd/internal/testing/await"
	"rcd/raftnode"
)

func TestAMachineThatWasInAClusterCreatesNoOtherOne(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path, data := filepath.Join(dir, "controller.yaml"), filepath.Join(dir, "c1")
	record := data + ".member"
	writeConfig(t, path, "id: c1\ndata: %s\nlisten: 127.0.0.1:0\n", data)
	remove := func(path string) {
		t.Helper()
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
	// serve runs the controller until during returns.
	serve := func(during func(*supervised)) (cluster string) {
		t.Helper()
		s := supervise(t, "", nil, serveRun, "--config", path)
		s.notified("READY=1")
		during(s)
		if err := s.ends(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		_, cluster = raftnode.Stored(data)
		return cluster
	}
	invited := func(s *supervised) { s.logs("rc token create") } // printed with the join code
	recorded := func(*supervised) {
		await.True(t, "the record", func() bool { return readMember(record).ClusterID != "" })
	}
	first := serve(func(s *supervised) {
		invited(s)
		other := filepath.Join(dir, "c2")
		if ok, output := finished(t, "join", "--data", other, regexp.MustCompile(`rcj1_\S+`).FindString(s.text())); !ok {
			t.Fatal(output)
		}
		supervise(t, "", nil, serveRun, "--config", os.DevNull, "--id", "c2", "--data", other, "--listen", "127.0.0.1:0")
		recorded(s)
	})
	remove(record) // as after an upgrade from a version without records
	if again := serve(recorded); again != first {
		t.Fatalf("cluster %s after a restart, want %s", again, first)
	}
	writeConfig(t, filepath.Join(data, "raft", "raft.db"), "")
	for _, lost := range []string{filepath.Join(data, "raft", "snapshots"), filepath.Join(data, "raft"), data} {
		remove(lost)
		if f := checked(t, path); f.Valid || !strings.HasSuffix(f.Error, "rm "+record) {
			t.Fatalf("config check without %s: %+v", lost, f)
		}
		if ok, output := finished(t, serveRun, "--config", path, "--bootstrap-expect", "1"); ok || !strings.Contains(output, first) {
			t.Fatalf("start without %s: %s", lost, output)
		}
	}
	if _, err := os.Stat(data); err == nil {
		t.Error("the refused start has created the data directory")
	}

	joined := controller.Credentials{Secret: strings.Repeat("s", 32), ClusterID: first, Addresses: []string{occupied(t)}}
	if err := joined.Store(data); err != nil {
		t.Fatal(err)
	}
	if f := checked(t, path); !f.Valid {
		t.Errorf("after rcd join: %+v", f)
	}
	remove(data)
	remove(record)
	if second := serve(invited); second == first || second == "" {
		t.Errorf("clusters %q and %q", first, second)
	}
	remove(data)
	if f := checked(t, path); !f.Valid {
		t.Errorf("a controller that was always alone cannot begin again: %+v", f)
	}
}

func TestTheRecordOfAMemberFallsBackToItsDataDirectory(t *testing.T) {
	data := t.TempDir()
	if err := os.MkdirAll(filepath.Join(data+".member", "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	record := memberRecord{ClusterID: "one", Data: data}
	if err := writeMember(record); err == nil || readMember(filepath.Join(data, ".member")) != record {
		t.Errorf("want an error for the warning, and the hidden file; got %v", err)
	}
}

func TestTheUnitOfAControllerCreatesTheDirectoryForItsRecord(t *testing.T) {
	unit, err := os.ReadFile("../../deploy/systemd/rcd-serve.service")
	if err != nil {
		t.Fatal(err)
	}
	paths := memberFiles("/srv/rcd")
	dir, below := strings.CutPrefix(filepath.Dir(paths[len(paths)-3]), "/var/lib/")
	if !below || !strings.Contains(string(unit), "\nStateDirectory=rcd "+dir+"\n") {
		t.Errorf("the unit creates no directory for %q", paths)
	}
}
