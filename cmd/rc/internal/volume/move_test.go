//go:build linux

package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/cmd/rc/internal/project"
	"rcd/filecopy"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

const movedDir = "rc-volumes/ann/yolo/out"

var errKilled = errors.New("killed")

// mockHosts runs filecopy.Serve in this process, with a home directory for each host.
type mockHosts struct {
	t     *testing.T
	homes map[string]string
	down  map[string]error
	calls int
	// fault, if set, injects a failure into the host call with the given number. It can replace the
	// call's connection, and returns the error to report after the call.
	fault func(call int, conn *net.Conn) error
}

func newMockHosts(t *testing.T) *mockHosts {
	t.Setenv("RC_SUBMITTER", "ann")
	return &mockHosts{t: t, homes: map[string]string{"box": t.TempDir(), "far": t.TempDir(), "third": t.TempDir()}}
}

func (h *mockHosts) check(errs ...error) {
	h.t.Helper()
	if err := errors.Join(errs...); err != nil {
		h.t.Fatal(err)
	}
}

func (h *mockHosts) connect(ctx context.Context, host string, operation hostOperation) error {
	if h.down[host] != nil {
		return h.down[host]
	}
	h.t.Setenv("HOME", h.homes[host]) // Serve reads HOME once, before its first reply
	here, there := net.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = filecopy.Serve(ctx, there) // the client receives the same error
	}()
	var injected error
	h.calls++
	if h.fault != nil {
		injected = h.fault(h.calls, &here)
	}
	err := operation(here, filecopy.Options{})
	_ = here.Close() // an operation that succeeds unexpectedly can leave it open
	<-ended
	if injected != nil {
		return injected
	}
	return err
}

func (h *mockHosts) path(host string, below ...string) string {
	return filepath.Join(h.homes[host], movedDir, filepath.Join(below...))
}

func (h *mockHosts) write(name, text string) {
	h.t.Helper()
	at := time.Unix(1e9, int64(len(text))+1)
	h.check(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o640), os.Chtimes(name, at, at))
}

// fill creates the volume on a host, with everything that a copy must preserve.
func (h *mockHosts) fill(host string, record volumedir.Record) {
	h.write(h.path(host, "run/weights"), strings.Repeat("w", 200<<10))
	h.write(h.path(host, "log \xff"), "loss")
	h.write(volumedir.ManifestFile(h.path(host)), "manifest")
	h.check(os.Mkdir(h.path(host, "empty"), 0o750), os.Symlink("run/weights", h.path(host, "last")), os.Symlink("/nowhere", h.path(host, "broken")))
	h.check(volumedir.Owner{Home: h.homes[host], User: "ann"}.Save(movedDir, record))
}

// contents describes a directory exactly, or returns "" if it does not exist.
func (h *mockHosts) contents(dir string) string {
	var all strings.Builder
	err := filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err != nil || strings.HasPrefix(info.Name(), ".rc-probe-") {
			return err
		}
		detail, _ := os.Readlink(name)
		data, _ := os.ReadFile(name)
		if detail == "" {
			detail = fmt.Sprintf("%d %d %.20s", info.ModTime().UnixNano(), len(data), data)
		}
		fmt.Fprintf(&all, "%q %v %s\n", strings.TrimPrefix(name, dir), info.Mode(), detail)
		return nil
	})
	if !errors.Is(err, fs.ErrNotExist) {
		h.check(err)
	}
	return all.String()
}

func (h *mockHosts) retired(host string) []string {
	found, _ := filepath.Glob(filepath.Join(filepath.Dir(h.path(host)), ".out.retired-*"))
	return found
}

// live returns the hosts on which a job could mount the volume.
func (h *mockHosts) live() (hosts []string) {
	for _, host := range []string{"box", "far", "third"} {
		if _, err := os.Stat(h.path(host)); err == nil {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// wantOnly fails the test unless host alone has the volume, with the given contents and its
// manifest.
func (h *mockHosts) wantOnly(host, contents string) {
	h.t.Helper()
	if live := h.live(); !slices.Equal(live, []string{host}) {
		h.t.Fatalf("the volume is on %v, want %s", live, host)
	}
	if got := h.contents(h.path(host)); got != contents {
		h.t.Fatalf("%s has\n%swant\n%s", host, got, contents)
	}
	if data, err := os.ReadFile(volumedir.ManifestFile(h.path(host))); string(data) != "manifest" {
		h.t.Fatalf("the manifest on %s is %q: %v", host, data, err)
	}
}

// laptop simulates a user's machine. Its project has one volume entry, listed.
type laptop struct {
	*mover
	h        *mockHosts
	listed   model.Volume
	messages []string
}

func (h *mockHosts) laptop(hosts ...string) *laptop {
	h.t.Setenv("XDG_STATE_HOME", h.t.TempDir())
	store, err := volumestate.Open("cluster", "ann")
	h.check(err)
	l := &laptop{h: h, listed: model.Volume{Path: "out", Hosts: hosts, Dir: movedDir}}
	say := func(m suggest.Message) { l.messages = append(l.messages, m.Line()) }
	s := &Session{File: &project.VolumeFile{Root: "/p", Here: "/p"}, Note: say, Warn: say, Confirm: func(string) error { return nil }, store: store}
	for _, host := range []string{"box", "far", "third"} {
		s.hosts = append(s.hosts, wire.Host{Name: host, Devices: []string{host + ":gpu0"}})
	}
	l.mover = &mover{Session: s, connect: h.connect, checkUnused: func(context.Context, model.Volume) error { return nil }}
	return l
}

func (l *laptop) volume() located {
	copies, err := l.store.Copies(movedDir)
	l.h.check(err)
	return located{Volume: copies.Follow(l.listed), copies: copies}
}

func (l *laptop) tryMove(to string) error {
	_, err := l.move(l.h.t.Context(), []located{l.volume()}, to)
	return err
}

func (l *laptop) mustMove(to string) {
	l.h.t.Helper()
	l.h.check(l.tryMove(to))
	if v := l.volume(); !slices.Equal(v.Hosts, []string{to}) || len(v.copies.Outdated) > 0 {
		l.h.t.Fatalf("the recorded location is %+v, want %s", v, to)
	}
}

func (l *laptop) refused(to, reason string) {
	l.h.t.Helper()
	before := l.volume().Hosts
	if err := l.tryMove(to); err == nil || !strings.Contains(err.Error(), reason) || !slices.Equal(l.volume().Hosts, before) {
		l.h.t.Fatalf("got %v and the location %v, want a refusal with %q", err, l.volume().Hosts, reason)
	}
}

func (l *laptop) markOutdated(hosts ...string) {
	l.h.check(l.store.UpdateCopies(l.h.t.Context(), movedDir, func(c *volumestate.Copies) { c.Outdated = hosts }))
}

// shortConn breaks after it has transferred some bytes in either direction.
type shortConn struct {
	net.Conn
	readable, writable int
}

func (c *shortConn) Read(p []byte) (int, error)  { return c.limit(&c.readable, c.Conn.Read, p) }
func (c *shortConn) Write(p []byte) (int, error) { return c.limit(&c.writable, c.Conn.Write, p) }

func (c *shortConn) limit(left *int, transfer func([]byte) (int, error), p []byte) (int, error) {
	if len(p) < *left {
		n, err := transfer(p)
		*left -= n
		return n, err
	}
	n, err := transfer(p[:*left])
	if *left -= n; *left == 0 {
		return n, errors.Join(io.ErrClosedPipe, c.Close())
	}
	return n, err
}

// TestAMoveSurvivesAKillAtEveryStep kills the command during each of its connections in turn.
// Whichever command runs next must find all the files.
func TestAMoveSurvivesAKillAtEveryStep(t *testing.T) {
	for _, c := range []struct {
		name      string
		copies    []string
		outdated  []string
		bytes     int // bytes that the connection transfers before it is killed
		next      string
		elsewhere bool // the next command runs on another machine
	}{
		{name: "repeat", copies: []string{"box"}, bytes: 1 << 30, next: "far"},
		{name: "repeat after a partial transfer", copies: []string{"box"}, bytes: 100 << 10, next: "far", elsewhere: true},
		{name: "cancel", copies: []string{"box"}, bytes: 1 << 30, next: "box"},
		{name: "choose another host", copies: []string{"box"}, bytes: 1 << 30, next: "third", elsewhere: true},
		{name: "several copies", copies: []string{"far", "box", "third"}, outdated: []string{"far"}, bytes: 1 << 30, next: "far"},
	} {
		for fatal, finished := 1, false; !finished; fatal++ {
			t.Run(fmt.Sprint(c.name, " ", fatal), func(t *testing.T) {
				h := newMockHosts(t)
				finished = true // stop the loop even if this subtest fails early
				for _, host := range c.copies {
					h.fill(host, volumedir.Record{Created: true})
				}
				for _, host := range c.outdated {
					h.write(h.path(host, "stale"), "stale")
				}
				want, l := h.contents(h.path("box")), h.laptop(c.copies...)
				l.markOutdated(c.outdated...)
				h.fault = func(call int, conn *net.Conn) error {
					if call < fatal {
						return nil
					}
					*conn = &shortConn{*conn, c.bytes, c.bytes}
					if call > fatal {
						_ = (*conn).Close()
					}
					return errKilled
				}
				err := l.tryMove("far")
				if finished = h.calls < fatal; finished != (err == nil) {
					t.Fatalf("the move returned %v after %d calls", err, h.calls)
				}
				if len(c.copies) == 1 && len(h.live()) > 1 {
					t.Fatalf("jobs can write to %v", h.live())
				}
				h.fault = nil
				if c.elsewhere {
					l = h.laptop(c.copies...)
				}
				l.mustMove(c.next)
				h.wantOnly(c.next, want)
			})
		}
	}
}

func filledHosts(t *testing.T) (*mockHosts, *laptop) {
	h := newMockHosts(t)
	h.fill("box", volumedir.Record{Created: true})
	return h, h.laptop("box")
}

func TestAMoveIncludesChangesUntilTheSourceIsRetired(t *testing.T) {
	h, l := filledHosts(t)
	var want string
	l.checkUnused = func(context.Context, model.Volume) error {
		// Simulate a short job that changed the volume during the first copy.
		if retired := h.retired("box"); len(retired) > 0 {
			h.check(os.RemoveAll(retired[0]+"/run"), os.Chmod(retired[0]+"/log \xff", 0o400))
			h.write(retired[0]+"/empty/next", "next")
			want = h.contents(retired[0])
		}
		return nil
	}
	l.mustMove("far")
	h.wantOnly("far", want)
}

func TestAJobThatAppearsDuringAMoveKeepsItsVolume(t *testing.T) {
	for _, when := range []int{1, 2} {
		h, l := filledHosts(t)
		want, checks := h.contents(h.path("box")), 0
		l.checkUnused = func(context.Context, model.Volume) error {
			if checks++; checks == when {
				return refuse("in use")
			}
			return nil
		}
		l.refused("far", "in use")
		h.wantOnly("box", want)
	}
}

func TestAMoveFailsIfTheSourceChangesAfterTheLastCopy(t *testing.T) {
	h, l := filledHosts(t)
	h.fault = func(int, *net.Conn) error {
		if retired := h.retired("box"); len(retired) > 0 && slices.Contains(h.live(), "far") {
			h.write(retired[0]+"/late", "from a shell on the host")
		}
		return nil
	}
	l.refused("far", `"late"`)
	if _, err := os.Stat(h.path("box", "late")); err != nil {
		t.Error(err)
	}
}

func TestAMoveThatCannotBeExactChangesNothing(t *testing.T) {
	h, l := filledHosts(t)
	h.check(syscall.Mkfifo(h.path("box", "pipe"), 0o600))
	l.refused("far", "special files")
	h.check(os.Remove(h.path("box", "pipe")), os.WriteFile(h.path("box", "huge"), nil, 0o600), os.Truncate(h.path("box", "huge"), 1<<43))
	l.refused("far", "free")
	h.check(os.Remove(h.path("box", "huge")))
	l.Confirm = func(string) error { return errors.New("declined") }
	l.refused("far", "declined")
	if live := h.live(); !slices.Equal(live, []string{"box"}) || len(h.retired("box")) > 0 {
		t.Errorf("the volume is on %v", live)
	}
}

func TestARetiredVolumeIsNeitherUsedNorCreatedAgain(t *testing.T) {
	h, l := filledHosts(t)
	l.mustMove("far")
	for name, operation := range map[string]hostOperation{
		"inspect": func(conn io.ReadWriteCloser, o filecopy.Options) error {
			_, err := filecopy.InspectVolume(t.Context(), conn, movedDir, filecopy.VolumeQuery{}, o)
			return err
		},
		"seed": func(conn io.ReadWriteCloser, o filecopy.Options) error {
			_, err := filecopy.SeedVolume(t.Context(), conn, movedDir, "", nil, o)
			return err
		},
		"fetch": func(conn io.ReadWriteCloser, o filecopy.Options) error {
			_, err := filecopy.RequestVolume(t.Context(), conn, movedDir, filecopy.VolumeParts{}, o)
			return err
		},
	} {
		if err := h.connect(t.Context(), "box", operation); !slices.Equal(filecopy.MovedTo(err), []string{"far"}) || len(h.live()) != 1 {
			t.Errorf("%s: got %v, want an error that names the new host", name, err)
		}
	}
}

func TestACopyDoesNotRecreateARetiredVolume(t *testing.T) {
	source := filepath.Join(t.TempDir(), filepath.Base(movedDir))
	file := filepath.Join(source, "init.pt")
	if err := errors.Join(os.Mkdir(source, 0o755), os.WriteFile(file, nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ from, to string }{
		{source + "/", movedDir},
		{source, filepath.Dir(movedDir)},
		{file, movedDir + "/"},
		{file, movedDir + "/run/new.pt"},
	} {
		h, l := filledHosts(t)
		l.mustMove("far")
		err := h.connect(t.Context(), "box", func(conn io.ReadWriteCloser, o filecopy.Options) error {
			_, err := filecopy.Push(t.Context(), conn, c.from, "~/"+c.to, o)
			return err
		})
		if live := h.live(); !errors.Is(err, filecopy.ErrTarget) || !slices.Equal(live, []string{"far"}) {
			t.Errorf("copy to %s: got %v and a volume on %v, want a refusal", c.to, err, live)
		}
	}
}

func TestAVolumeMovesBackWithoutItsOldFiles(t *testing.T) {
	h, l := filledHosts(t)
	l.mustMove("far")
	h.write(volumedir.SideDir(h.path("box"))+"/syncing", "")
	h.check(os.RemoveAll(h.path("far", "run")))
	want := h.contents(h.path("far"))
	l.mustMove("third")
	h.laptop("box").mustMove("box") // follows the markers from box to far to third
	h.wantOnly("box", want)
	if volumedir.IsHalfSynced(h.path("box")) {
		t.Error("a side file of the earlier copy remains")
	}
	l.mustMove("box")
}

func TestAMoveAcceptsOnlyAnIdenticalDirectoryOnTheTarget(t *testing.T) {
	h, l := filledHosts(t)
	h.fill("far", volumedir.Record{Created: true})
	h.check(os.RemoveAll(volumedir.SideDir(h.path("far"))), os.RemoveAll(h.homes["far"]+"/.rc-volumes"))
	h.write(h.path("far", "other"), "work")
	l.refused("far", "rc volume remove far:"+movedDir+" --delete && rc volume move far out")
	h.check(os.Remove(h.path("far", "other")))
	want := h.contents(h.path("far"))
	l.mustMove("far")
	h.wantOnly("far", want)
	l.mustMove("third") // works because rc manages the adopted directory
}

func TestHostsThatShareAHomeOnlyChangeTheLocation(t *testing.T) {
	h, l := filledHosts(t)
	h.homes["far"] = h.homes["box"]
	want := h.contents(h.path("box"))
	l.mustMove("far")
	if got := h.contents(h.path("box")); got != want || len(h.retired("box")) > 0 {
		t.Fatalf("the shared directory has changed to\n%s", got)
	}
	l = h.laptop("box", "far")
	l.markOutdated("far")
	l.mustMove("third")
	h.wantOnly("third", want)
}

func TestADirectoryThatRcDidNotCreateIsNeverRetired(t *testing.T) {
	h := newMockHosts(t)
	h.fill("box", volumedir.Record{})
	want, l := h.contents(h.path("box")), h.laptop("box")
	l.refused("far", "rc cp box:")
	h.fill("far", volumedir.Record{})
	h.write(h.path("far", "other"), "work")
	l.refused("far", `"other"`)
	h.check(os.Remove(h.path("far", "other")))
	l.mustMove("far")
	if l.retire(t.Context(), movedDir, l.trace(t.Context(), "box", movedDir, ""), []string{"far"}, false).err == nil {
		t.Error("the host has retired the directory")
	}
	if got := h.contents(h.path("box")); got != want {
		t.Errorf("the directory has changed to\n%s", got)
	}
}

func TestAMoveNeverReadsAnOutdatedCopy(t *testing.T) {
	h := newMockHosts(t)
	h.fill("box", volumedir.Record{Created: true})
	h.fill("far", volumedir.Record{Created: true})
	h.write(h.path("far", "labels"), "new")
	want, l := h.contents(h.path("far")), h.laptop("box", "far")
	l.listed.Mode = model.VolumeReadOnly
	l.refused("third", "rc volume sync out") // this machine does not know which copy is current
	l.markOutdated("box", "far")
	l.refused("third", "no copy is current")
	l.markOutdated()
	h.check(volumedir.SetHalfSynced(h.path("box"), true))
	h.down = map[string]error{"box": errUnreachable}
	l.refused("third", "unreachable")
	h.down = nil
	l.mustMove("third")
	h.wantOnly("third", want)
}

func TestAMoveFindsAVolumeThatTheProjectListsOnAnotherHost(t *testing.T) {
	h, _ := filledHosts(t)
	want := h.contents(h.path("box"))
	h.laptop("far").mustMove("box")
	h.laptop("far").mustMove("far")
	h.wantOnly("far", want)
}

func TestOnlyItsOwnHostRevivesARetiredCopy(t *testing.T) {
	h, l := filledHosts(t)
	want := h.contents(h.path("box"))
	l.mustMove("far")
	h.check(os.RemoveAll(h.path("far")))
	h.down = map[string]error{"far": errUnknownHost}
	l.refused("third", "nothing to move")
	l.mustMove("box")
	h.wantOnly("box", want)
	if !strings.Contains(strings.Join(l.messages, "\n"), "lacks everything") {
		t.Errorf("no warning in %q", l.messages)
	}
}

func TestOnlyOneOfTwoConcurrentMovesFinishes(t *testing.T) {
	h, l := filledHosts(t)
	want, other := h.contents(h.path("box")), h.laptop("box")
	l.Confirm = func(string) error { return other.tryMove("third") }
	if l.tryMove("far") == nil {
		t.Error("both moves succeeded")
	}
	h.wantOnly("third", want)
	if l.retire(t.Context(), movedDir, site{host: "box", VolumeStatus: filecopy.VolumeStatus{Exists: true}}, []string{"far"}, true).err == nil {
		t.Error("a late move has redirected the marker")
	}
}

// A host can die between writing or removing a marker and renaming the directory.
func TestAMarkerHasNoEffectWhileTheDirectoryExists(t *testing.T) {
	h, l := filledHosts(t)
	want := h.contents(h.path("box"))
	h.check(volumedir.WriteMarker(h.path("box"), volumedir.Marker{To: []string{"third"}, Retired: ".out.retired-1", Pending: true}))
	l.mustMove("far")
	h.check(volumedir.WriteMarker(h.path("far"), volumedir.Marker{To: []string{"box"}, Retired: ".out.retired-1"}))
	h.laptop("box").mustMove("far")
	h.wantOnly("far", want)
}

func TestAMoveRetiresCopiesThatAnOlderEntryOmits(t *testing.T) {
	h := newMockHosts(t)
	h.fill("box", volumedir.Record{Created: true})
	h.fill("far", volumedir.Record{Created: true})
	want := h.contents(h.path("box"))
	l := h.laptop("box")
	h.check(l.record(t.Context(), movedDir, nil, []string{"box", "far"}))
	l.mustMove("third")
	h.wantOnly("third", want)
}

func TestAMoveDoesNotRedirectASeparateVolumeWithTheSameDirectory(t *testing.T) {
	h := newMockHosts(t)
	h.fill("box", volumedir.Record{Created: true})
	h.fill("far", volumedir.Record{Created: true})
	h.write(h.path("far", "cats"), "another clone's")
	l := h.laptop("box")
	h.check(l.record(t.Context(), movedDir, nil, []string{"far"}))
	l.refused("third", "separate volume")

	h.check(os.RemoveAll(h.path("far")))
	l.mustMove("third")
}

func TestARevivedCopyDoesNotPassForSynced(t *testing.T) {
	h := newMockHosts(t)
	h.fill("box", volumedir.Record{Created: true})
	l := h.laptop("box")
	manifest := l.store.ManifestFile(movedDir)
	h.write(manifest, "synced")
	l.mustMove("far")
	if _, err := os.Stat(manifest); err != nil {
		t.Fatalf("an ordinary move has dropped the local manifest: %v", err)
	}
	h.check(os.RemoveAll(h.path("far")))
	l.mustMove("box")
	if _, err := os.Stat(manifest); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the local manifest still vouches for the old copy: %v", err)
	}
}
