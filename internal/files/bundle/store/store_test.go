package store

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/files/bundle"
)

// unit is the size of each object in these tests. A manifest takes one block.
const unit = 64 << 10

var ann, bob = OwnerOf("ann"), OwnerOf("bob")

// tree is a bundle with one object for each letter.
type tree struct {
	key      Key
	manifest []byte
	objects  map[bundle.Sum][]byte
}

func contents(letter rune) []byte { return bytes.Repeat([]byte{byte(letter)}, unit) }

func treeOf(owner Owner, letters string) tree { return treeWith(bundle.Manifest{}, owner, letters) }

func treeWith(m bundle.Manifest, owner Owner, letters string) tree {
	b := tree{objects: map[bundle.Sum][]byte{}}
	for _, letter := range letters {
		sum := bundle.SumOf(contents(letter))
		b.objects[sum], m.Data = contents(letter), append(m.Data, bundle.Ref{Sum: sum, Size: unit})
	}
	b.manifest = m.Encode()
	b.key = Key{owner, bundle.SumOf(b.manifest)}
	return b
}

// fixture is a store on a disk of 100 units, of which 10 are the reserve.
type fixture struct {
	*Store
	t       *testing.T
	options Options
	limit   int64 // in units
	foreign int64 // the units of other files on the disk
	share   int64 // in units
	needed  map[Key]bool
	unknown error // the error of Options.Needed
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, limit: 90, needed: map[Key]bool{}}
	f.options = Options{
		Dir: filepath.Join(t.TempDir(), "bundles"), Keep: 7 * 24 * time.Hour,
		Limit:  func(int64) int64 { return f.limit * unit },
		Needed: func(context.Context) (map[Key]bool, error) { return f.needed, f.unknown },
		Disk:   func(string) (int64, int64, error) { return 100 * unit, (100-f.foreign)*unit - f.onDisk(), nil },
	}
	f.reopen()
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) reopen() {
	var err error
	f.Store, err = Open(f.t.Context(), f.options)
	f.must(err)
}

func (f *fixture) onDisk() (n int64) {
	_ = filepath.WalkDir(f.options.Dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			info, _ := entry.Info()
			n += (info.Size() + block - 1) / block * block
		}
		return nil
	})
	return n
}

func (f *fixture) begin(b tree) ([]bundle.Ref, error) {
	return f.Begin(f.t.Context(), b.key.Owner, b.manifest, f.share*unit)
}

// add stores a bundle, and returns the number of objects that were missing.
func (f *fixture) add(b tree) int {
	f.t.Helper()
	missing, err := f.begin(b)
	f.must(err)
	for _, ref := range missing {
		f.must(f.Put(f.t.Context(), b.key, ref.Sum, b.objects[ref.Sum]))
	}
	f.must(f.Sync(b.key))
	return len(missing)
}

func (f *fixture) refuses(b tree, want error) {
	f.t.Helper()
	if _, err := f.begin(b); !errors.Is(err, want) {
		f.t.Fatalf("got %v, want %v", err, want)
	}
}

// has checks which bundles are complete: want has a 1 or a 0 for each.
func (f *fixture) has(want string, trees ...tree) {
	f.t.Helper()
	got := ""
	for _, b := range trees {
		f.must(f.Check(f.t.Context(), b.key))
		got += map[bool]string{false: "0", true: "1"}[f.Complete(b.key)]
	}
	if got != want {
		f.t.Fatalf("complete: %s, want %s", got, want)
	}
	if used := f.Usage().Bytes; used != f.onDisk() {
		f.t.Fatalf("the store counts %d bytes, and the disk has %d", used, f.onDisk())
	}
}

func TestObjectsAreStoredOnceForEachOwner(t *testing.T) {
	f := newFixture(t)
	first, edited, others := treeOf(ann, "abca"), treeOf(ann, "abd"), treeOf(bob, "abca")
	if got := [...]int{f.add(first), f.add(first), f.add(edited)}; got != [...]int{3, 0, 1} {
		t.Errorf("missing objects: %v", got)
	}
	a := bundle.SumOf(contents('a'))
	if _, err := f.Get(others.key, a); !errors.Is(err, ErrUnknown) {
		t.Errorf("another owner reads: %v", err)
	}
	if n := f.add(others); n != 3 {
		t.Errorf("another owner lacks %d objects", n)
	}
	if _, err := f.Get(first.key, bundle.SumOf(contents('d'))); !errors.Is(err, ErrNotListed) {
		t.Errorf("an object of another bundle: %v", err)
	}
	f.reopen()
	f.has("111", first, edited, others)
	if got, err := f.Get(edited.key, a); err != nil || !bytes.Equal(got, contents('a')) || f.onDisk() != 7*unit+3*block {
		t.Errorf("%v; %d bytes on the disk", err, f.onDisk())
	}
}

func TestOnlyWhatTheManifestListsIsStored(t *testing.T) {
	f, b := newFixture(t), treeOf(ann, "a")
	a, x := bundle.SumOf(contents('a')), bundle.SumOf(contents('x'))
	put := func(key Key, sum bundle.Sum, letter rune, want error) {
		t.Helper()
		if err := f.Put(t.Context(), key, sum, contents(letter)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	put(b.key, a, 'a', ErrUnknown)
	_, err := f.begin(b)
	f.must(err)
	put(b.key, a, 'x', bundle.ErrInvalid)
	put(b.key, x, 'x', ErrNotListed)
	if err := f.Sync(b.key); !errors.Is(err, ErrMissing) {
		t.Errorf("an incomplete bundle: %v", err)
	}
	f.refuses(tree{key: b.key, manifest: bundle.Manifest{Data: []bundle.Ref{{Sum: a, Size: 1}}}.Encode()}, bundle.ErrInvalid)
	f.refuses(tree{key: b.key, manifest: []byte("text")}, bundle.ErrInvalid)

	small := bundle.Manifest{Data: []bundle.Ref{{Sum: x, Size: 1}}}.Encode()
	_, err = f.Begin(t.Context(), ann, small, 0)
	f.must(err)
	put(Key{ann, bundle.SumOf(small)}, x, 'x', bundle.ErrInvalid) // more than was reserved
}

func TestDamageIsFoundAndReplaced(t *testing.T) {
	damages := map[string]func(path string) error{
		"deleted":   os.Remove,
		"truncated": func(path string) error { return os.Truncate(path, 1) },
		"changed": func(path string) error {
			data, err := os.ReadFile(path)
			data[len(data)-1]++
			return errors.Join(err, os.WriteFile(path, data, 0), os.Chtimes(path, time.Time{}, time.Unix(1, 0)))
		},
		"all deleted": func(path string) error { return os.RemoveAll(filepath.Dir(filepath.Dir(path))) },
	}
	b := treeOf(ann, "ab")
	for name, damage := range damages {
		for what, sum := range map[string]bundle.Sum{"object": bundle.SumOf(contents('a')), "manifest": b.key.ID} {
			for _, restart := range []bool{false, true} {
				t.Run(name+" "+what, func(t *testing.T) {
					f := newFixture(t)
					f.add(b)
					path, err := f.Path(b.key, sum)
					f.must(errors.Join(err, damage(path)))
					if restart {
						f.reopen()
					}
					f.add(b) // must list the damaged object as missing
					for _, sum := range []bundle.Sum{b.key.ID, sum} {
						_, err := f.Get(b.key, sum)
						f.must(err)
					}
					f.has("1", b)
				})
			}
		}
	}
}

func TestDamageThatKeepsSizeAndTimeIsNeverReturnedAndIsFoundWithinADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, read, unread := newFixture(t), treeOf(ann, "a"), treeOf(ann, "b")
		for letter, b := range map[rune]tree{'a': read, 'b': unread} {
			f.add(b)
			path, err := f.Path(b.key, bundle.SumOf(contents(letter)))
			f.must(err)
			info, err := os.Stat(path)
			f.must(errors.Join(err, os.WriteFile(path, contents('x'), 0), os.Chtimes(path, time.Time{}, info.ModTime())))
		}
		if _, err := f.Get(read.key, bundle.SumOf(contents('a'))); !errors.Is(err, ErrMissing) {
			t.Errorf("a damaged object: %v", err)
		}
		time.Sleep(24 * time.Hour)
		f.has("00", read, unread)
	})
}

func TestAClockThatIsAheadAfterARestartExpiresNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, b := newFixture(t), treeOf(ann, "a")
		f.options.AgesFile = f.options.Dir + ".json"
		f.reopen()
		f.add(b)
		f.Touch(b.key)
		time.Sleep(f.options.Keep - time.Hour)
		f.must(f.Sweep(t.Context()))
		time.Sleep(365 * 24 * time.Hour)
		f.reopen()
		f.must(f.Sweep(t.Context()))
		f.has("1", b)
		time.Sleep(time.Hour)
		f.must(f.Sweep(t.Context()))
		if _, err := f.Get(b.key, bundle.SumOf(contents('a'))); !errors.Is(err, ErrUnknown) {
			t.Errorf("after its time: %v", err)
		}
	})
}

func TestEvictionTakesTheLeastRecentlyUsedAndNothingInUse(t *testing.T) {
	f := newFixture(t)
	f.limit = 7
	needed, held, touched, old, next := treeOf(ann, "a"), treeOf(ann, "b"), treeOf(ann, "c"), treeOf(ann, "ade"), treeOf(ann, "fg")
	for _, b := range []tree{needed, held, touched, old} {
		f.add(b)
	}
	f.needed[needed.key] = true
	release := f.Hold(held.key)
	f.Touch(touched.key)

	f.unknown = errors.New("no leader")
	f.refuses(next, f.unknown)
	f.unknown = nil
	f.refuses(treeOf(ann, "vwxyz"), ErrNoRoom)
	f.has("11110", needed, held, touched, old, next) // an eviction would not have helped
	f.add(next)
	f.has("11101", needed, held, touched, old, next)

	f.limit = 0
	f.must(f.Sweep(t.Context()))
	f.has("11000", needed, held, touched, old, next)
	release()
	f.must(f.Sweep(t.Context()))
	f.has("10000", needed, held, touched, old, next)
}

func TestABundleThatIsUsedDuringAnEvictionStays(t *testing.T) {
	f, b := newFixture(t), treeOf(ann, "a")
	f.options.Needed = func(context.Context) (map[Key]bool, error) {
		f.Touch(b.key)
		return nil, nil
	}
	f.reopen()
	f.add(b)
	f.limit = 0
	f.must(f.Sweep(t.Context()))
	f.has("1", b)
}

func TestAnOwnerWithManyBundlesLosesThemFirst(t *testing.T) {
	f := newFixture(t)
	f.limit = 8
	oldest, large, next := treeOf(bob, "a"), treeOf(ann, "abcde"), treeOf(ann, "fg")
	for _, b := range []tree{oldest, large, next} {
		f.add(b)
	}
	f.has("101", oldest, large, next)
}

func TestAShareCountsWhatIsInUse(t *testing.T) {
	f := newFixture(t)
	f.share = 5
	first, second, others := treeOf(ann, "abc"), treeOf(ann, "def"), treeOf(bob, "def")
	f.add(others)
	f.add(first)
	f.needed[first.key] = true
	f.refuses(second, ErrShare)
	f.add(treeOf(ann, "abx")) // shared objects count once
	clear(f.needed)
	f.add(second)
	f.has("011", first, second, others)

	f.share, f.limit = 1000, 12 // a quarter of the limit is left for others
	f.needed[second.key] = true
	f.refuses(treeOf(ann, "ghijkl"), ErrShare)
}

func TestTheReserveOfTheDiskStaysFree(t *testing.T) {
	f := newFixture(t)
	f.foreign = 85
	begun, next := treeOf(ann, "abc"), treeOf(bob, "de")
	f.needed[begun.key] = true
	_, err := f.begin(begun)
	f.must(err)
	if _, err := f.begin(next); !errors.Is(err, ErrNoRoom) || !strings.Contains(err.Error(), f.options.Dir) {
		t.Errorf("room that is reserved for another bundle: %v", err)
	}
	f.foreign = 89
	if err := f.Put(t.Context(), begun.key, bundle.SumOf(contents('a')), contents('a')); !errors.Is(err, ErrNoRoom) {
		t.Errorf("the disk has filled since the begin: %v", err)
	}
	f.foreign = 80
	f.add(begun)
	f.add(next)
	f.foreign = 88
	f.must(f.Sweep(t.Context()))
	f.has("10", begun, next)
	f.add(begun) // needs no room
}

func TestADiskThatCannotBeWrittenRefusesBundlesForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, b := newFixture(t), treeOf(ann, "a")
		f.must(os.WriteFile(f.options.Dir, nil, 0o600))
		f.refuses(b, ErrNoRoom)
		f.must(os.Remove(f.options.Dir))
		f.refuses(b, ErrNoRoom)
		time.Sleep(failedFor)
		f.add(b)
	})
}

func TestBundlesStayForAWeekAndAbandonedUploadsForAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		needed, ended, abandoned := treeOf(ann, "a"), treeOf(ann, "b"), treeOf(bob, "cd")
		f.add(needed)
		f.add(ended)
		f.needed[needed.key] = true
		_, err := f.begin(abandoned)
		f.must(errors.Join(err, f.Put(t.Context(), abandoned.key, bundle.SumOf(contents('c')), contents('c'))))
		after := func(d time.Duration, want int) {
			t.Helper()
			time.Sleep(d)
			f.must(f.Sweep(t.Context()))
			if got := f.Usage().Bundles; got != want {
				t.Fatalf("%d bundles, want %d", got, want)
			}
		}
		after(59*time.Minute, 3)
		after(time.Minute, 2)
		f.Touch(ended.key)
		f.must(os.WriteFile(filepath.Join(f.dir(ann), "1.tmp"), []byte("of a killed process"), 0o600))
		f.reopen()
		after(7*24*time.Hour-time.Second, 2)
		after(time.Second, 1)
		f.has("100", needed, ended, abandoned)
	})
}

func TestFreeEvictsNoMoreThanRequested(t *testing.T) {
	f := newFixture(t)
	a, b := treeOf(ann, "a"), treeOf(ann, "b")
	f.add(a)
	f.add(b)
	if freed, err := f.Free(t.Context(), 1, 0); err != nil || freed != unit+block {
		t.Errorf("freed %d: %v", freed, err)
	}
	f.has("01", a, b)
}

func FuzzParseOwner(f *testing.F) {
	f.Add(ann.String())
	f.Add("../" + ann.String()[3:])
	f.Fuzz(func(t *testing.T, text string) {
		if owner, err := ParseOwner(text); err == nil && owner.String() != text {
			t.Errorf("%q became %s", text, owner)
		}
	})
}
