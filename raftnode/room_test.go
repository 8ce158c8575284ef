package raftnode

import (
	"errors"
	"os"
	"testing"

	"go.etcd.io/bbolt"
)

// The room begins at a number that is read from bbolt's meta pages.
func TestTheEndOfTheLogIsThatOfBolt(t *testing.T) {
	dir := t.TempDir()
	s, err := openLogStore(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.StoreLogs(entries(1, 300, 2000)), s.Close()); err != nil {
		t.Fatal(err)
	}
	db, err := bbolt.Open(logPath(dir), 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	var want int64
	if err := errors.Join(db.View(func(tx *bbolt.Tx) error { want = tx.Size(); return nil }), db.Close()); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(logPath(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	if got, err := usedBytes(file); got != want || err != nil {
		t.Errorf("got %d, %v; want %d", got, err, want)
	}
}
