package project

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/internal/clock"
	"rcd/internal/disk/durable"
	"rcd/internal/disk/filelock"
	"rcd/model"
)

// editPoll is how often an edit checks whether another rc has finished its own.
const editPoll = 20 * time.Millisecond

// VolumeFile is a project's file as rc volume sees it. The file does not have to exist.
type VolumeFile struct {
	// Root is the synced directory and Here the current one. Both are absolute, without symlinks.
	Root, Here string
	Checkout   string // the directory of .rc.yaml, also absolute and without symlinks
	Name       string // of the file, for messages
	// Syncs and Mirrors report whether the file turns on these options.
	Syncs, Mirrors bool
	// Entries lists the selected profile's volumes, then the defaults, then those of other profiles.
	Entries []VolumeEntry

	at *location
}

// VolumeEntry is a volume in the file. Its path is relative to VolumeFile.Root, and {user} is not expanded.
// It can be a declaration; see volumeentry.IsDeclaration.
type VolumeEntry struct {
	model.Volume
	Profile string // "" for the defaults
}

// OpenVolumeFile reads the file for the directory here. profile can be "".
func OpenVolumeFile(here, profile string) (*VolumeFile, error) {
	at, err := find(here)
	if err != nil {
		return nil, err
	}
	if at.path == "" && at.near != "" {
		return nil, &failure.Usage{Text: fmt.Sprintf("rc ignores %q; rename it to %s", at.near, FileName)}
	}
	if at.path == "" {
		at.path = filepath.Join(at.rootWithoutFile(), FileName)
	}
	v := &VolumeFile{Here: at.start, Checkout: filepath.Dir(at.path), at: at}
	v.Name, _ = localpath.Below(at.start, at.path)
	_, f, err := v.load()
	if err != nil {
		return nil, err
	}
	selected := f.section(profile)
	if selected == nil {
		return nil, &failure.Usage{Text: fmt.Sprintf("%s has no profile %.40q; add it, or omit --profile", v.Name, profile)}
	}
	synced := cmp.Or(selected.Sync, f.defaults.Sync)
	if v.Root, err = at.resolve(synced); err != nil {
		return nil, &failure.Usage{Text: fmt.Sprintf("%s: sync: %.100q %v; correct that", v.Name, synced, err)}
	}
	v.Mirrors = selected.Mirror || f.defaults.Mirror
	v.Syncs = v.Mirrors || synced != ""
	seen := map[string]bool{}
	for _, name := range append([]string{profile, ""}, slices.Sorted(maps.Keys(f.profiles))...) {
		for _, item := range f.section(name).volumes {
			if item.Dir != "" && !seen[name] {
				item.Path = volumeentry.MountPoint(v.Root, v.baseOf(f, name), item.Path)
				v.Entries = append(v.Entries, VolumeEntry{item.Volume, name})
			}
		}
		seen[name] = true
	}
	return v, nil
}

// SourceOf identifies an entry, which does not have to be in the file yet.
func (v *VolumeFile) SourceOf(entry VolumeEntry) volumeentry.Source {
	slot := volumestate.Slot{Checkout: v.Checkout, Profile: entry.Profile, Path: volumeentry.MountPoint(v.Checkout, v.Root, entry.Path)}
	return volumeentry.Source{Slot: slot, Declared: volumeentry.IsDeclaration(entry.Volume)}
}

// rootWithoutFile returns the nearest directory that was used with --mirror, or else the current one.
func (at *location) rootWithoutFile() string {
	for dir := at.start; ; dir = filepath.Dir(dir) {
		if mirror.Exists(dir) {
			return dir
		}
		if dir == at.root {
			return at.start
		}
	}
}

// section returns a profile, or the defaults for "".
func (f *file) section(profile string) *section {
	if profile == "" {
		return f.defaults
	}
	return f.profiles[profile]
}

// baseOf returns the directory to which the volume paths of a section are relative.
func (v *VolumeFile) baseOf(f *file, profile string) string {
	return resolved(filepath.Join(filepath.Dir(v.at.path), cmp.Or(f.section(profile).Sync, f.defaults.Sync)))
}

func (v *VolumeFile) load() (data []byte, f *file, err error) {
	if localpath.Exists(v.at.path) {
		if data, err = v.at.read(); err != nil {
			return nil, nil, &failure.Usage{Text: fmt.Sprintf("%s %v; correct that", v.Name, err)}
		}
	}
	if f, err = parse(v.Name, data); err != nil {
		return nil, nil, &failure.Usage{Text: err.Error()}
	}
	return data, f, nil
}

// Check returns the error that Set would return for the file's current contents.
func (v *VolumeFile) Check(entry VolumeEntry) error {
	_, err := v.edited(entry)
	return err
}

// edited returns the file's new contents, or nil if it already has the entry.
func (v *VolumeFile) edited(entry VolumeEntry) ([]byte, error) {
	data, f, err := v.load()
	if err != nil {
		return nil, err
	}
	s := f.section(entry.Profile)
	if s == nil {
		return nil, fmt.Errorf("%s no longer has the profile %.40q; run the command again", v.Name, entry.Profile)
	}
	base := v.baseOf(f, entry.Profile)
	at := slices.IndexFunc(s.volumes, func(item volumeItem) bool { return volumeentry.MountPoint(v.Root, base, item.Path) == entry.Path })
	if at < 0 {
		entry.Path = volumeentry.PortablePath(volumeentry.MountPoint(base, v.Root, entry.Path))
	} else {
		entry.Path = s.volumes[at].Path
		if entry.String() == s.volumes[at].String() {
			return nil, nil
		}
	}
	text := volumeentry.Text(entry.Volume)
	if err := newSection(Defaults).readVolume(text, 0); err != nil {
		return nil, &failure.Usage{Text: fmt.Sprintf("%s cannot store this volume: %v", v.Name, err)}
	}
	edited, ok := setVolumeItem(data, f, entry.Profile, at, text)
	if !ok {
		return nil, fmt.Errorf("cannot edit %s safely; put %q in its volume list, and run the command again", v.Name, text)
	}
	return edited, nil
}

// Set adds an entry, or replaces the one at its path, and reports whether the file changed. It
// rereads the file, which may have been edited during a long upload, and replaces it atomically.
func (v *VolumeFile) Set(ctx context.Context, entry VolumeEntry) (changed bool, _ error) {
	dir, err := os.Open(filepath.Dir(v.at.path))
	if err != nil {
		return false, err
	}
	defer func() { _ = dir.Close() }()
	for !filelock.Try(dir) {
		if err := clock.Sleep(ctx, editPoll); err != nil {
			return false, err
		}
	}
	data, err := v.edited(entry)
	if data == nil {
		return false, err
	}
	target, mode := resolved(v.at.path), fs.FileMode(0o644) // read has checked where a link leads
	if info, err := os.Stat(target); err == nil {
		mode = info.Mode().Perm()
	}
	if err := durable.WriteFile(target, data, mode); err != nil {
		return false, fmt.Errorf("cannot write %s: %w; correct that, and run the command again", v.Name, err)
	}
	v.remember(entry)
	return true, nil
}

// remember updates Entries after Set.
func (v *VolumeFile) remember(entry VolumeEntry) {
	at := slices.IndexFunc(v.Entries, func(e VolumeEntry) bool { return e.Path == entry.Path && e.Profile == entry.Profile })
	if at < 0 {
		v.Entries = slices.Insert(v.Entries, 0, entry)
	} else {
		v.Entries[at] = entry
	}
}
