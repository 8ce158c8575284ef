package volumeentry

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/model"
)

// Parse parses a value of --volume, or of the volume key in .rc.yaml. For "PATH=", which removes a
// volume, it returns a Volume without a Dir. The path is validated later, once it has been made
// relative to the project.
func Parse(text string) (model.Volume, error) {
	name, source, found := strings.Cut(text, "=")
	if found && name != "" && source == "" {
		return model.Volume{Path: path.Clean(filepath.ToSlash(name))}, nil
	}
	v, err := model.ParseVolume("path=" + source)
	if err != nil || name == "" {
		return model.ParseVolume(text) // for an error that quotes the user's text
	}
	v.Path = path.Clean(filepath.ToSlash(name))
	return v, nil
}

// MountPoint converts name, a local path, into a model.Volume.Path for the project in the directory
// root. A relative name is resolved against the directory base. Both root and base must be
// absolute. Symlinks inside the project are not followed.
func MountPoint(root, base, name string) string {
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(name, "~/") {
		name = filepath.Join(home, name[1:])
	}
	if !path.IsAbs(name) && !filepath.IsAbs(name) {
		if relative, err := filepath.Rel(root, filepath.Join(base, name)); err == nil {
			return filepath.ToSlash(relative)
		}
	}
	for dir := filepath.Clean(name); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if relative, err := filepath.Rel(dir, name); err == nil && root != "" && localpath.Real(dir) == root {
			return filepath.ToSlash(relative)
		}
	}
	return model.HostPath(filepath.ToSlash(name))
}

// LocalPath returns the local path of a mount point in the project at root. It is the inverse of
// MountPoint.
func LocalPath(root, mountPoint string) string {
	if !path.IsAbs(mountPoint) {
		return filepath.Join(root, mountPoint)
	}
	// Without a home directory, driveOf uses the project's drive.
	home, _ := os.UserHomeDir()
	return filepath.FromSlash(driveOf(mountPoint, root, home) + mountPoint)
}

// driveOf returns the Windows drive that model.HostPath has removed from an absolute mount point.
// That is the home directory's drive for a path below home, and otherwise the project's drive. On
// other systems, it returns "".
func driveOf(mountPoint, root, home string) string {
	owner := root
	if strings.HasPrefix(strings.ToLower(mountPoint+"/"), strings.ToLower(model.HostPath(home)+"/")) && home != "" {
		owner = home
	}
	return owner[:len(owner)-len(model.HostPath(owner))]
}

// PortablePath abbreviates the user's home directory in a mount point to "~", so that the mount
// point also works on other machines. It returns paths outside the home directory unchanged.
func PortablePath(mountPoint string) string {
	home, err := os.UserHomeDir()
	if rest, inHome := strings.CutPrefix(mountPoint, model.HostPath(filepath.Clean(home))+"/"); inHome && err == nil {
		return "~/" + rest
	}
	return mountPoint
}

// Set returns a copy of all in which entry replaces any volume with the same path. If entry has no
// Dir, that volume is removed instead.
func Set(all model.Volumes, entry model.Volume) model.Volumes {
	all = slices.DeleteFunc(slices.Clone(all), func(v model.Volume) bool { return v.Path == entry.Path })
	if entry.Dir == "" {
		return all
	}
	return append(all, entry)
}

// ApplyFlags returns the volumes in all, with the --volume values in flags applied. The root
// argument is the project's directory, and the here argument is normally the user's current
// directory. A relative path in a flag is resolved against the latter if it is inside the project,
// and otherwise against the project's directory. For each mount point that a flag sets or removes,
// ApplyFlags also removes the key from the sources map, because the volume no longer comes from
// .rc.yaml.
func ApplyFlags(all model.Volumes, sources Sources, flags []string, root, here string) (model.Volumes, error) {
	root, here = localpath.Real(root), localpath.Real(here)
	if !localpath.Within(here, root) {
		here = root
	}
	for _, text := range flags {
		entry, err := Parse(text)
		if err != nil {
			return nil, &failure.Usage{Text: err.Error()}
		}
		entry.Path = MountPoint(root, here, entry.Path)
		// Reject the removal of an unknown volume. Otherwise, a typo would let the job write to the
		// volume that the user meant to omit.
		if v, _ := all.At(entry.Path); entry.Dir == "" && len(all) > 0 && v.Path != entry.Path {
			return nil, &failure.Usage{Text: "there is no volume at " + entry.Path + " to omit; the path is relative to the current directory, and the job has " + List(all)}
		}
		all = Set(all, entry)
		delete(sources, entry.Path)
	}
	return all, nil
}

// MountPoints returns the paths of the volumes that are inside the project.
func MountPoints(all model.Volumes) (paths []string) {
	for _, v := range all {
		if v.InProject() {
			paths = append(paths, v.Path)
		}
	}
	return paths
}

// Texts returns the Text of each volume.
func Texts(all model.Volumes) (texts []string) {
	for _, v := range all {
		texts = append(texts, Text(v))
	}
	return texts
}

// List returns the volumes for a message, separated by commas.
func List(all model.Volumes) string { return strings.Join(Texts(all), ", ") }
