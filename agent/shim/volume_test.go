package shim

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/agent/samepath"
	"rcd/internal/files/volumedir"
	"rcd/model"
)

func TestVolumeAdviceWorksFromTheSubmittersDirectory(t *testing.T) {
	s := Spec{Directory: "/files/j-1", Site: Site{Host: "box"}}
	s.Cwd = "/files/j-1/src"
	s.Volumes = model.Volumes{{Path: "my data", Hosts: []string{"box", "far"}, Dir: "/private", Mode: model.VolumeReadOnly}}
	for problem, want := range map[samepath.Problem]string{
		samepath.DirMissing:  "rc volume add '../my data' --on box,far --ro",
		samepath.CannotMount: "rc cp '../my data/' box:/",
	} {
		got := s.volumeAdvice(&samepath.VolumeError{Volume: s.volumes()[0], Problem: problem, Detail: "/private"}).Error()
		if !strings.Contains(got, want) || strings.Contains(got, "/private") {
			t.Errorf("got %q, want %q and no host directory", got, want)
		}
	}
}

func TestAVolumeThatAQuotaKeepsFromMountingBlamesNeitherThePathNorTheHost(t *testing.T) {
	s := Spec{Site: Site{Host: "box", Account: "rc-ann"}}
	for _, problem := range []samepath.Problem{samepath.BadMountPoint, samepath.DirUnusable} {
		cause := &os.PathError{Op: "create", Path: "/private", Err: syscall.EDQUOT}
		failure, _ := errors.AsType[*samepath.VolumeError](samepath.Volume{Path: "out"}.Failure(problem, cause))
		result := startFailed(t.TempDir(), 0, s.volumeAdvice(failure))
		if !strings.Contains(result.Reason, "rc-ann has exceeded its disk quota on box") || result.Origin != model.OriginJob {
			t.Errorf("problem %d: %+v", problem, result.Outcome)
		}
	}
}

func TestTheSyncLockIsNotOpenedThroughALink(t *testing.T) {
	syncing, linked := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "data")
	lock, err := volumedir.TryLockSync(syncing)
	err = errors.Join(err, os.Mkdir(volumedir.SideDir(linked), 0o755), os.Symlink(volumedir.SyncLockFile(syncing), volumedir.SyncLockFile(linked)))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lock.Close() }()
	if direct, through := syncStateOf(syncing), syncStateOf(linked); direct != syncLive || through != syncNone {
		t.Errorf("got %v directly and %v through a link, want %v and %v", direct, through, syncLive, syncNone)
	}
}
