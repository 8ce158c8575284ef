package volumedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"rcd/internal/disk/durable"
)

// MarkerName is the file in SideDir that contains a Marker.
const MarkerName = "moved"

// maxMarker limits how many bytes of a marker file are read. It is enough for the names of all
// hosts of a volume.
const maxMarker = 64 << 10

// Marker records that a volume has moved off this host. It applies only while the volume's
// directory does not exist, so renaming that directory activates or deactivates the marker
// atomically.
type Marker struct {
	To []string `json:"to" cbor:"1,keyasint"` // the new hosts
	// Retired is the name to which the volume's directory was renamed, within the same parent. That
	// directory may have been deleted since.
	Retired string `json:"retired" cbor:"2,keyasint"`
	// Pending means that the new host has not confirmed its copy, so the retired one is still current.
	Pending bool `json:"pending,omitempty" cbor:"3,keyasint,omitempty"`
}

// RetiredPrefix returns the name prefix of the retired copies of the volume in dir.
func RetiredPrefix(dir string) string { return "." + filepath.Base(dir) + ".retired-" }

// ReadMarker returns the marker of the volume at the absolute path dir. It returns nil if there is
// none, or if dir exists.
func ReadMarker(dir string) (*Marker, error) {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	file := filepath.Join(SideDir(dir), MarkerName)
	if side, err := os.Lstat(SideDir(dir)); err == nil && side.Mode()&fs.ModeSymlink != 0 {
		return nil, fmt.Errorf("%q is a symbolic link; delete it", SideDir(dir))
	}
	f, err := os.OpenFile(file, readFlags, 0)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENAMETOOLONG) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	var m Marker
	info, err := f.Stat()
	valid := err == nil && info.Mode().IsRegular() && json.NewDecoder(io.LimitReader(f, maxMarker)).Decode(&m) == nil
	isSibling := strings.HasPrefix(m.Retired, RetiredPrefix(dir)) && m.Retired == filepath.Base(m.Retired)
	if !valid || !isSibling || len(m.To) == 0 {
		return nil, fmt.Errorf("the volume was moved, but %q is damaged; find it with rc volume list --all, and delete that file", file)
	}
	return &m, nil
}

// WriteMarker durably stores the marker of the volume at the absolute path dir.
func WriteMarker(dir string, m Marker) error {
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(SideDir(dir), 0o777); err != nil {
		return err
	}
	if err := durable.WriteFile(filepath.Join(SideDir(dir), MarkerName), data, 0o644); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(dir))
}

// RemoveMarker deletes the marker of the volume at the absolute path dir, if there is one.
func RemoveMarker(dir string) error {
	if err := os.Remove(filepath.Join(SideDir(dir), MarkerName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
