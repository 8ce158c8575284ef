package pack

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/worktree"
	"rcd/internal/testing/seed"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t testing.TB, name, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(name), 0o755))
	must(t, os.WriteFile(name, []byte(text), 0o644))
}

// take returns a snapshot, and the bytes that it has read.
func take(t *testing.T, dir, indexDir string) (s *Snapshot, read int64) {
	t.Helper()
	s, err := Tree(t.Context(), dir, Options{IndexDir: indexDir, Progress: func(done, _ int64) { read = done }})
	must(t, err)
	return s, read
}

// contents reads a snapshot as a host does.
func contents(s *Snapshot) (map[string]string, error) {
	manifest, err := s.Object(s.ID)
	if err != nil {
		return nil, err
	}
	m, err := bundle.DecodeManifest(manifest)
	if err != nil {
		return nil, err
	}
	var data bytes.Buffer
	var entries []bundle.Entry
	for i, ref := range append(m.Lists, m.Data...) {
		object, err := s.Object(ref.Sum)
		if err != nil {
			return nil, err
		}
		if bundle.SumOf(object) != ref.Sum || int64(len(object)) != ref.Size {
			return nil, fmt.Errorf("object %d differs from its name", i)
		}
		if i >= len(m.Lists) {
			data.Write(object)
		} else if list, err := bundle.DecodeList(object); err != nil {
			return nil, err
		} else {
			entries = append(entries, list...)
		}
	}
	files := map[string]string{}
	for _, e := range entries {
		if e.Type != bundle.Dir {
			files[string(e.Path)] = string(data.Next(int(e.Size))) + string(e.Target)
		}
	}
	return files, nil
}

func expect(t *testing.T, s *Snapshot, want map[string]string) {
	t.Helper()
	if got, err := contents(s); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %.40q and %v, want %.40q", got, err, want)
	}
}

func TestASnapshotHasTheFilesAndTheSameTreeHasTheSameID(t *testing.T) {
	random, dir, twin, indexDir := seed.Rand(t, 0), t.TempDir(), t.TempDir(), t.TempDir()
	want, total := map[string]string{}, int64(0)
	for i, size := range []int{0, 1, largeFile - 1, largeFile - 1, largeFile - 1, largeFile, 7, bundle.MaxObject, 2*bundle.MaxObject + 1, 9} {
		text := make([]byte, size)
		for i := range text {
			text[i] = byte(random.Uint32())
		}
		name := fmt.Sprintf("d%d/%d", i/4, i)
		want[name], total = string(text), total+int64(size)
		for _, root := range []string{dir, twin} {
			write(t, root+"/"+name, string(text))
			must(t, os.Chtimes(root+"/"+name, time.Time{}, time.Unix(1e9, 0)))
		}
	}
	want["link"] = "d0/1"
	must(t, errors.Join(os.Symlink("d0/1", dir+"/link"), os.Symlink("d0/1", twin+"/link")))
	first, read := take(t, dir, indexDir)
	expect(t, first, want)
	if first.Files != 10 || first.Bytes != total || read != total {
		t.Errorf("%d files with %d bytes; read %d of %d", first.Files, first.Bytes, read, total)
	}
	again, read := take(t, dir, indexDir)
	expect(t, again, want)
	if again.ID != first.ID || read != 0 {
		t.Errorf("unchanged: read %d bytes, and the ID is %s instead of %s", read, again.ID, first.ID)
	}
	if other, _ := take(t, twin, ""); other.ID != first.ID {
		t.Error("a copy of the tree has another ID")
	}
	write(t, dir+"/d2/9", "edited")
	want["d2/9"] = "edited"
	edited, read := take(t, dir, indexDir)
	expect(t, edited, want)
	if read != 6 {
		t.Errorf("read %d bytes after an edit", read)
	}
}

func TestAnEditThatKeepsSizeAndTimeIsNeverMissed(t *testing.T) {
	dir, indexDir := t.TempDir(), t.TempDir()
	for i := range 5 {
		write(t, dir+"/f", fmt.Sprint(i))
		must(t, os.Chtimes(dir+"/f", time.Time{}, time.Unix(1e9, 0)))
		begun := time.Now()
		s, err := Tree(t.Context(), dir, Options{IndexDir: indexDir, Progress: func(int64, int64) {
			if time.Since(begun) < tick {
				t.Error("the file was read while an edit could keep its ctime")
			}
		}})
		must(t, err)
		expect(t, s, map[string]string{"f": fmt.Sprint(i)})
	}
}

func TestANewFileWithWholeSecondsIsReadAgain(t *testing.T) {
	dir, indexDir := t.TempDir(), t.TempDir()
	write(t, dir+"/f", "1")
	must(t, os.Chtimes(dir+"/f", time.Time{}, time.Now().Truncate(time.Second).Add(time.Second)))
	take(t, dir, indexDir)
	if _, read := take(t, dir, indexDir); read != 1 {
		t.Error("the index was trusted")
	}
}

func TestADamagedIndexOnlyCostsTime(t *testing.T) {
	dir, indexDir := t.TempDir(), t.TempDir()
	write(t, dir+"/f", "text")
	s, _ := take(t, dir, indexDir)
	whole, err := os.ReadFile(s.indexFile)
	must(t, err)
	for i := range whole {
		flipped := bytes.Clone(whole)
		flipped[i] ^= 1
		if len(decodeIndex(flipped))+len(decodeIndex(whole[:i])) > 0 {
			t.Fatalf("damage at byte %d is not noticed", i)
		}
	}
	write(t, s.indexFile, "damaged")
	for _, c := range []struct {
		indexDir string
		read     int64
	}{{indexDir, 4}, {indexDir, 0}, {dir + "/f/impossible", 4}} {
		if got, read := take(t, dir, c.indexDir); got.ID != s.ID || read != c.read {
			t.Errorf("%+v: read %d bytes, ID %s", c, read, got.ID)
		}
	}
}

func TestAWrongIndexIsDropped(t *testing.T) {
	dir, indexDir := t.TempDir(), t.TempDir()
	write(t, dir+"/f", "text")
	s, _ := take(t, dir, indexDir)
	wrong := readIndex(s.indexFile)
	for key := range wrong {
		wrong[key] = bundle.Sum{1}
	}
	wrong.replace(s.indexFile, nil)
	s, _ = take(t, dir, indexDir)
	if _, err := contents(s); !errors.Is(err, ErrChanged) {
		t.Errorf("got %v", err)
	}
	s, _ = take(t, dir, indexDir)
	expect(t, s, map[string]string{"f": "text"})
}

func TestSeveralSnapshotsShareAnIndexAndOldOnesAreRemoved(t *testing.T) {
	dir := t.TempDir()
	indexDir := dir + "/cache" // it is no part of the tree
	write(t, dir+"/f", "text")
	write(t, indexDir+"/old"+indexSuffix, "")
	must(t, os.Chtimes(indexDir+"/old"+indexSuffix, time.Time{}, time.Now().Add(-indexAge-time.Hour)))
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if s, err := Tree(t.Context(), dir, Options{IndexDir: indexDir}); err != nil {
				t.Error(err)
			} else {
				expect(t, s, map[string]string{"f": "text"})
			}
		})
	}
	wg.Wait()
	left, err := os.ReadDir(indexDir)
	if _, read := take(t, dir, indexDir); read != 0 || len(left) != 1 || err != nil {
		t.Errorf("read %d bytes; left %v, %v", read, left, err)
	}
}

func TestAnObjectIsNeverMadeFromChangedFiles(t *testing.T) {
	for name, change := range map[string]func(string) error{
		"edited":      func(f string) error { return os.WriteFile(f, []byte("other"), 0o644) },
		"shortened":   func(f string) error { return os.Truncate(f, 1) },
		"deleted":     os.Remove,
		"a directory": func(f string) error { return errors.Join(os.Remove(f), os.Mkdir(f, 0o755)) },
		"a link":      func(f string) error { return errors.Join(os.Remove(f), os.Symlink("z", f)) },
	} {
		dir, indexDir := t.TempDir(), t.TempDir()
		want := map[string]string{"a": "1", "train.py": "text", "z": "text"}
		for name, text := range want {
			write(t, dir+"/"+name, text)
		}
		cached, _ := take(t, dir, indexDir)
		indexed, _ := take(t, dir, indexDir)
		must(t, change(dir+"/train.py"))
		expect(t, cached, want)
		if _, err := contents(indexed); !errors.Is(err, ErrChanged) || !strings.Contains(err.Error(), `"train.py"`) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAFileThatChangesAfterTheListingIsNotTorn(t *testing.T) {
	for name, c := range map[string]struct {
		texts []string // after each listing
		want  string
		notes int
	}{
		"saved":     {[]string{"longer"}, "longer", 0},
		"a log":     {[]string{"start1", "start12", "start123", "start1234"}, "start1", 1},
		"rewritten": {[]string{"1234", "123", "12", "1"}, "", 0},
	} {
		dir, notes := t.TempDir(), 0
		write(t, dir+"/f", "start")
		s, err := Tree(t.Context(), dir, Options{Note: func(string) { notes++ }, Check: func(int64, int64) error {
			if len(c.texts) > 0 {
				write(t, dir+"/f", c.texts[0])
				c.texts = c.texts[1:]
			}
			return nil
		}})
		if c.want == "" && errors.Is(err, ErrChanged) && strings.Contains(err.Error(), ".rcignore") {
			continue
		}
		if err != nil || notes != c.notes {
			t.Fatalf("%s: %d notes, %v", name, notes, err)
		}
		expect(t, s, map[string]string{"f": c.want})
	}
}

func TestARefusedTreeIsNotRead(t *testing.T) {
	dir, refusal := t.TempDir(), errors.New("refused")
	write(t, dir+"/f", "text")
	o := Options{Progress: func(int64, int64) { t.Fatal("a file was read") }}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Tree(cancelled, dir, o); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
	for _, size := range []int64{bundle.MaxObjects * bundle.MaxObject, 1 << 40} { // the first has no room for its list
		must(t, os.Truncate(dir+"/f", size))
		if _, err := Tree(t.Context(), dir, o); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
	o.Check = func(files, bytes int64) error { return fmt.Errorf("%d %d %w", files, bytes, refusal) }
	if _, err := Tree(t.Context(), dir, o); !errors.Is(err, refusal) || err.Error() != "1 1099511627776 refused" {
		t.Errorf("checked: %v", err)
	}
}

func TestAnUnreadableFileIsAnErrorThatNamesRcignore(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/d/f", "text")
	check := func(name string) {
		t.Helper()
		_, err := Tree(t.Context(), dir, Options{})
		if e, ok := errors.AsType[*worktree.ReadError](err); !ok || e.Path != name || !strings.Contains(err.Error(), "in .rcignore") {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, name := range []string{"d/f", "d"} {
		must(t, os.Chmod(dir+"/"+name, 0))
		if _, err := os.ReadFile(dir + "/d/f"); errors.Is(err, fs.ErrPermission) { // not for root
			check(name)
		}
		must(t, os.Chmod(dir+"/"+name, 0o755))
	}
	must(t, os.Symlink(".rcignore", dir+"/d/.rcignore"))
	check("d/.rcignore")
}

func TestTheCommitAndItsModificationAreNeverStale(t *testing.T) {
	dir, indexDir := t.TempDir(), t.TempDir()
	git := func(args ...string) string {
		out, err := exec.Command("git", append([]string{"-C", dir, "-c", "user.name=Ann", "-c", "user.email=ann@example.org"}, args...)...).Output()
		must(t, err)
		return strings.TrimSpace(string(out))
	}
	check := func(step string, want bool) {
		t.Helper()
		for range 2 { // the second time from the index
			if s, _ := take(t, dir, indexDir); s.Modified != want || s.Commit != git("rev-parse", "HEAD") {
				t.Errorf("%s: commit %q, modified %v", step, s.Commit, s.Modified)
			}
		}
	}
	git("init")
	write(t, dir+"/f", "1")
	git("add", "f")
	git("commit", "-m", "first")
	check("committed", false)
	write(t, dir+"/f", "2")
	check("edited", true)
	git("commit", "-am", "second")
	check("committed again", false)
	write(t, dir+"/empty", "")
	check("an empty file", true)
}

func FuzzDecodeIndex(f *testing.F) {
	f.Add([]byte(indexHeader + strings.Repeat("x", 2*sumSize)))
	f.Fuzz(func(t *testing.T, data []byte) {
		sum := bundle.SumOf(data)
		x := decodeIndex(append(bytes.Clone(data), sum[:]...))
		if !maps.Equal(decodeIndex(x.encode()), x) {
			t.Errorf("%x does not survive", x)
		}
	})
}
