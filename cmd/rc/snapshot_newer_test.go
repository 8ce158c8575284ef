package main

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/client"
	"rcd/internal/codec"
)

// newerBackup returns a backup of feature level 1000, with records and fields that this build does not have.
// The trailer counts two rows.
func newerBackup(t *testing.T, rows int) []byte {
	var b bytes.Buffer
	write := func(kind uint16, fields map[int]any) {
		record := codec.Seal(codec.Header{Version: 1, Kind: kind, Flags: codec.FlagMandatory}, codec.MustMarshal(fields))
		if err := codec.WriteRaw(&b, record, 1<<10); err != nil {
			t.Fatal(err)
		}
	}
	write(3, map[int]any{1: "abcdefgh", 99: "new"})
	write(1, map[int]any{1: 1, 2: 1000, 99: "new"})
	for range rows {
		write(999, map[int]any{1: "row"})
	}
	write(2, map[int]any{1: 2, 99: "new"})
	return b.Bytes()
}

func TestTheBackupOfANewerClusterIsSavedIfItIsComplete(t *testing.T) {
	whole := newerBackup(t, 2)
	for name, data := range map[string][]byte{
		"whole":       whole,
		"truncated":   whole[:len(whole)-1],
		"missing row": newerBackup(t, 1),
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(data) }))
		t.Cleanup(server.Close)
		c, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "secret"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		var stdout, stderr bytes.Buffer
		save := snapshotSaveCmd{File: filepath.Join(t.TempDir(), "rc.backup")}
		err = save.Run(&app{ctx: t.Context(), stdout: &stdout, stderr: &stderr}, c)
		saved, _ := os.ReadFile(save.File)
		if name != "whole" {
			if err == nil || saved != nil {
				t.Errorf("%s: saved %d bytes, %v, want an error and no file", name, len(saved), err)
			}
		} else if err != nil || !bytes.Equal(saved, whole) || !strings.Contains(stderr.String(), "upgrade rc") {
			t.Errorf("saved %d of %d bytes, %v: %s%s", len(saved), len(whole), err, &stdout, &stderr)
		}
	}
}
