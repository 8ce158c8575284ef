package shim

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAContainerCanOnlyReadTheStopFile(t *testing.T) {
	f := finder{Spec: specOf("true")}
	f.Stop.File = filepath.Join(t.TempDir(), "j-7", "stop")
	file, err := openStopFile(f.Stop.File)
	if err != nil {
		t.Fatal(err)
	}
	defer file.close()
	mounts, err := f.mounts()
	if err != nil || len(mounts) != 1 {
		t.Fatalf("mounts %+v, %v", mounts, err)
	}
	defer func() { _ = mounts[0].Dir.Close() }()
	if m := mounts[0]; m.Target != filepath.Dir(f.Stop.File) || !m.ReadOnly {
		t.Errorf("mount %+v", m)
	}
}

func TestTheStopFileIsNotWrittenThroughALink(t *testing.T) {
	link := filepath.Join(t.TempDir(), "lease")
	if err := os.Symlink(t.TempDir(), link); err != nil {
		t.Fatal(err)
	}
	if file, err := openStopFile(filepath.Join(link, "j-7", "stop")); err == nil {
		file.close()
		t.Error("the file was created")
	}
}
