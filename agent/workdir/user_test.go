package workdir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/unpack"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// hasOwnAccounts reports whether the test may write to /etc/passwd and /etc/group. If not, it has
// run the test in another process, whose mount namespace has private versions of them.
func hasOwnAccounts(t *testing.T) bool {
	const isolated = "WORKDIR_TEST_ISOLATED"
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	if os.Getenv(isolated) == "" {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), isolated+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS} // it also makes the mounts private
		if out, err := cmd.CombinedOutput(); errors.Is(err, fs.ErrPermission) {
			t.Skip("needs a mount namespace")
		} else if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return false
	}
	for _, name := range []string{"passwd", "group"} {
		file := filepath.Join(t.TempDir(), name)
		if err := errors.Join(os.WriteFile(file, nil, 0o644), unix.Mount(file, "/etc/"+name, "", unix.MS_BIND, "")); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Unmount("/etc/"+name, unix.MNT_DETACH) })
	}
	return true
}

// readers returns the ways in which the agent reads a file of a job for its owner.
func (h *host) readers(j Job, name string) map[string]func() ([]byte, error) {
	return map[string]func() ([]byte, error){
		"a page": func() ([]byte, error) {
			for _, f := range h.page(wire.MaxPageBytes, h.filesOf(j, name))[0].Found.Files {
				return f.Data, nil
			}
			return nil, fs.ErrPermission // a page gives no reasons
		},
		"another host": func() ([]byte, error) {
			read := wire.ServedRead{Part: model.LayerPart{Directory: j.Number, Lease: j.Ref.Lease}, Only: []string{name}, Owner: "ann"}
			var index, data bytes.Buffer
			h.must(h.ServePart(h.t.Context(), read, &index))
			_, version, err := readIndex(&index)
			h.must(err)
			read.Version, read.Until = version, unit
			err = h.ServePart(h.t.Context(), read, &data)
			return data.Bytes(), err
		},
		"a snapshot": func() ([]byte, error) {
			s, err := h.Snapshot(h.t.Context(), Attempt{Cluster: "c", Number: j.Number, Owner: "ann"}, Selection{Only: []string{name}}, 0)
			if err != nil {
				return nil, err
			}
			manifest, err := bundle.DecodeManifest(s.Manifest)
			h.must(err)
			return s.Object(manifest.Data[0].Sum)
		},
	}
}

func TestAUserWhoLeavesAGroupCannotReadItsFilesThroughAnOldJob(t *testing.T) {
	if !hasOwnAccounts(t) {
		return
	}
	const ann, team = 12345, 23456
	h := newHost(t, 1000)
	for _, dir := range []string{filepath.Dir(h.base), h.base} {
		h.must(os.Chmod(dir, 0o755))
	}
	setAccounts := func(passwd, members string) {
		h.must(os.WriteFile("/etc/passwd", []byte(passwd), 0o644))
		h.must(os.WriteFile("/etc/group", fmt.Appendf(nil, "ann:x:%d:\nteam:x:%d:%s\n", ann, team, members), 0o644))
	}
	account := fmt.Sprintf("ann:x:%d:%[1]d::/:/bin/sh\n", ann)
	setAccounts(account, "ann")
	plans := filepath.Join(h.base, "plans")
	h.must(errors.Join(os.WriteFile(plans, []byte("secret"), 0o660), os.Chown(plans, 0, team)))

	var jobs []Job
	// Version 0.10.0 recorded the job's groups, and a job can give its directory any of them.
	for i, script := range []string{fmt.Sprintf(`sed -i 's/^{/{"groups":"%d",/' ../.j-1`, team), fmt.Sprintf("chgrp %d .", team)} {
		number := uint64(i + 1)
		j := Job{Cluster: "c", Number: number, User: &unpack.Owner{UID: ann, GID: ann}, Ref: model.JobRef{Job: number, Lease: number}}
		h.must(h.Create(t.Context(), j))
		h.must(h.RecordCopied(t.Context(), j))
		h.Describe(j, "ann", nil, "")
		h.shell(j, fmt.Sprintf("ln %s link; printf own >loss; chown %d loss; chmod 600 loss; %s", plans, ann, script))
		jobs = append(jobs, j)
	}
	want := func(when, name, contents string) {
		await.NoError(t, "the permissions "+when, func() error {
			var wrong []string
			for _, j := range jobs {
				for reader, read := range h.readers(j, name) {
					got, err := read()
					if string(got) != contents || errors.Is(err, fs.ErrPermission) != (contents == "") {
						wrong = append(wrong, fmt.Sprintf("%s of job %d has %q with the error %v", reader, j.Number, got, err))
					}
				}
			}
			if wrong != nil {
				return fmt.Errorf("want %q in %s, but\n%s", contents, name, strings.Join(wrong, "\n"))
			}
			return nil
		})
	}
	want("of a member", "link", "secret")

	setAccounts(account, "")
	want("of a former member", "link", "")
	want("of a former member", "loss", "own")

	setAccounts(account, "ann")
	want("after rejoining", "link", "secret")

	setAccounts("", "ann")
	want("of a deleted account", "link", "")
	want("of a deleted account", "loss", "own")
}

func TestAHangingUserDatabaseDelaysOnlyOneRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recovered := make(chan struct{})
		c := accountCache{lookUp: func(uid uint32) *proc.User {
			<-recovered
			return &proc.User{UID: uid, GID: 7, Groups: []uint32{8}}
		}}
		begun := time.Now()
		for range 3 {
			if u := c.get(5); u.UID != 5 || u.GID == 7 || u.Groups != nil {
				t.Errorf("got %+v, want user 5 without groups", u)
			}
			time.Sleep(time.Minute)
		}
		if waited := time.Since(begun) - 3*time.Minute; waited != accountTimeout {
			t.Errorf("the reads waited for %v, want %v", waited, accountTimeout)
		}
		close(recovered)
		time.Sleep(2 * accountTTL)
		if u := c.get(5); u.GID != 7 {
			t.Errorf("got %+v after the outage, want group 7", u)
		}
	})
}
