package stored

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// The archived records refer to paths under storedDir, where only root could unpack an archive.
// This file rewrites them into what the old programs would have written in the test's directory. It
// reimplements how released versions name and encode the records, and shares no code with rc.

var (
	cacheDir       = filepath.Join(loginDir, ".cache", "rc")
	volumeStateDir = filepath.Join(loginDir, ".local", "state", "rc", "volumes")
)

// checkoutRecords is the directory in .git that contains the fetch records, from version 0.10.0 on.
const checkoutRecords = "rc-fetched"

// recordName returns the name of the file in which released versions of rc store the record for a
// key.
func recordName(key ...string) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(strings.Join(key, "\x00"))))
}

// relocate rewrites the paths in the unpacked records to match the test's directory. Call it before
// the test user ann runs her first rc command, which may migrate her records. It skips mirrored
// projects, which must keep working with only the data in their .rc directories.
func (o *opened) relocate() {
	for _, p := range o.old.Projects {
		o.relocateProject(p.path("."))
	}
	if v := o.old.Volumes; v != nil {
		o.relocateProject(volumeProject.path("."))
		o.relocateHostRecords(v.Dirs)
	}
	if c := o.old.Checkout; c != nil {
		o.relocateProject(checkoutProject.path("."))
		o.relocateHostRecords(c.Dirs)
		o.relocateVolumeState(c)
		for name, modified := range c.Times {
			must(o.t, os.Chtimes(o.path(name), time.Time{}, modified))
		}
	}
}

// paths returns two absolute paths for a name in the archive: where the old programs wrote it, and
// where this test has unpacked it.
func (o *opened) paths(name string) (old, current string) {
	dir, err := filepath.EvalSymlinks(o.dir)
	must(o.t, err)
	return filepath.Join(storedDir, name), filepath.Join(dir, name)
}

func (o *opened) relocateHostRecords(dirs mounts) {
	for _, dir := range dirs {
		old, current := o.paths(dir)
		must(o.t, os.Rename(o.path(volumeRecords, recordName("ann", old)+".json"), o.path(volumeRecords, recordName("ann", current)+".json")))
	}
}

// relocateProject rewrites the paths in a project's fetch records, and in the records of where its
// jobs were submitted from.
func (o *opened) relocateProject(root string) {
	moved := 0
	for _, f := range readFiles(o.t, o.dir, root) {
		if !f.mode.IsDir() {
			continue
		}
		if filepath.Base(f.name) == checkoutRecords {
			moved += o.relocateCheckoutRecords(f.name)
		}
		old, current := o.paths(f.name)
		for _, kind := range []string{"", "mentioned ", "contents "} {
			from := filepath.Join(cacheDir, "fetched", recordName(kind+old+"/"))
			text, err := os.ReadFile(o.path(from))
			if os.IsNotExist(err) {
				continue
			}
			must(o.t, err)
			must(o.t, os.Remove(o.path(from)))
			o.write(filepath.Join(cacheDir, "fetched", recordName(kind+current+"/")), o.withPresentInodes(string(text)))
			moved++
		}
	}
	if moved == 0 {
		o.t.Fatalf("the archive has no fetch records for %s in %s", root, cacheDir)
	}
	old, current := o.paths(root)
	for _, f := range readFiles(o.t, o.dir, filepath.Join(cacheDir, "origins")) {
		if f.mode.IsRegular() {
			o.write(f.name, o.withCheckoutAt(string(f.data), old, current))
		}
	}
}

// relocateCheckoutRecords rewrites the fetch records in a checkout's own directory, and returns the
// number of files. Their keys are relative paths, so only the inode numbers change.
func (o *opened) relocateCheckoutRecords(dir string) (files int) {
	for _, f := range readFiles(o.t, o.dir, dir)[1:] {
		o.write(f.name, o.withPresentInodes(string(f.data)))
		files++
	}
	return files
}

var checkoutInode = regexp.MustCompile(`"inode":\d+`)

// withCheckoutAt changes the path and the inode number in a record that refers to the checkout old.
// It returns other records unchanged.
func (o *opened) withCheckoutAt(record, old, current string) string {
	if !strings.Contains(record, old) {
		return record
	}
	info, err := os.Stat(current)
	must(o.t, err)
	record = checkoutInode.ReplaceAllString(record, fmt.Sprint(`"inode":`, info.Sys().(*syscall.Stat_t).Ino))
	return strings.ReplaceAll(record, old, current)
}

// volumeInode matches the JSON fields with which a fetch record identifies a volume's directory:
// its path, host and inode number.
var volumeInode = regexp.MustCompile(`("dir":"([^"]+)","host":"[^"]+","inode":)\d+`)

func (o *opened) withPresentInodes(records string) string {
	return volumeInode.ReplaceAllStringFunc(records, func(source string) string {
		parts := volumeInode.FindStringSubmatch(source)
		info, err := os.Stat(o.path(parts[2]))
		must(o.t, err)
		return fmt.Sprint(parts[1], info.Sys().(*syscall.Stat_t).Ino)
	})
}

// relocateVolumeState rewrites the paths in every checkout's volume record. It also renames the
// marker file that turns off the check for local changes in the volume "notes".
func (o *opened) relocateVolumeState(c *checkout) {
	machines, err := fs.Glob(os.DirFS(o.dir), filepath.Join(volumeStateDir, "*", "machine"))
	if err != nil || len(machines) != 1 {
		o.t.Fatalf("the archive has the machine IDs %q, want one: %v", machines, err)
	}
	store := filepath.Dir(machines[0])
	for _, f := range readFiles(o.t, o.dir, store) {
		if filepath.Ext(f.name) != ".checkout" {
			continue
		}
		record := decode[struct{ Dir, ID string }](o.t, string(f.data))
		old, current := o.paths(strings.TrimPrefix(record.Dir, storedDir))
		must(o.t, os.Remove(o.path(f.name)))
		o.write(filepath.Join(store, recordName(current, record.ID)+".checkout"), o.withCheckoutAt(string(f.data), old, current))
	}

	machine := decode[string](o.t, string(readFiles(o.t, o.dir, machines[0])[0].data))
	ignored := func(local string) string {
		return o.path(store, recordName(c.Dirs["notes"], recordName(machine, local))+".ignored")
	}
	old, current := o.paths(checkoutProject.path("notes"))
	must(o.t, os.Rename(ignored(old), ignored(current)))
}
