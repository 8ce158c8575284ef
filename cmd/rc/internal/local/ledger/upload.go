package ledger

import (
	"context"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rcd/cmd/rc/internal/local/mirror"
	"rcd/filecopy"
	"rcd/internal/files/checkpoint"
)

// Upload is the version of a local file that rc volume add has copied into a volume.
type Upload struct {
	Version  string `json:"version"`            // see VersionOf
	Contents string `json:"contents,omitempty"` // omitted for a large file, to avoid reading it twice
	Changed  int64  `json:"changed,omitempty"`  // see ChangeTime
	Mode     string `json:"mode,omitempty"`
}

// VersionOf encodes a size and modification time. The format must match the start of Record.Stamps.
func VersionOf(size int64, modified time.Time) string { return fmt.Sprint(size, modified.UnixNano()) }

// IsOfVersion reports whether the last transfer of a file, in either direction, had this size and time.
func (r Record) IsOfVersion(size int64, modified time.Time) bool {
	version := VersionOf(size, modified)
	return r.Uploaded.Version == version || strings.HasPrefix(r.Stamps, version+" ")
}

// Matches reports whether a local file is still as it was uploaded.
func (u Upload) Matches(info fs.FileInfo, contents string) bool {
	if u.Contents != "" {
		return u.Contents == contents
	}
	return u.Version == VersionOf(info.Size(), info.ModTime())
}

// PrepareUpload notes the local files that filecopy.SeedVolume will upload from the absolute path
// dir to the model.Volume.Dir volume. Call commit once they are all there: fetches may then replace
// these versions.
// Errors are ignored, because an unrecorded file only counts as the user's own.
func PrepareUpload(ctx context.Context, dir, volume string, tree filecopy.VolumeTree) (commit func()) {
	uploads := map[string]Upload{}
	dir, _ = filepath.EvalSymlinks(dir)
	if root, err := os.OpenRoot(dir); err == nil {
		defer func() { _ = root.Close() }()
		for name, e := range tree {
			// If a job's result takes precedence (HostPath), the local file is not uploaded and
			// must remain protected.
			if e.Mode.IsDir() || e.HostPath != "" || ctx.Err() != nil {
				continue
			}
			if target, _ := root.Readlink(name); filepath.ToSlash(target) != e.Target {
				continue
			}
			if u, err := describeUpload(root, name); err == nil {
				uploads[name] = u
			}
		}
	}
	return func() {
		c := openOutputDir(dir, volume)
		for name, u := range uploads {
			r := c.ledger.Get(c.absolute(name))
			r.Uploaded, r.Source = u, r.Source.Naming()
			c.ledger.Put(c.absolute(name), r)
			c.rememberUpload(name, tree[name])
		}
		c.ledger.Save()
	}
}

func describeUpload(root *os.Root, name string) (Upload, error) {
	info, err := root.Lstat(name)
	if err != nil {
		return Upload{}, err
	}
	u := Upload{Version: VersionOf(info.Size(), info.ModTime()), Mode: info.Mode().String(), Changed: ChangeTime(filepath.Join(root.Name(), name))}
	if info.Size() <= checkpoint.SmallFile {
		u.Contents, err = mirror.ContentsOf(root, name, math.MaxInt64)
	}
	return u, err
}
