package setupenv

import (
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/text/slashpath"
)

// A build runs in a copy of the project that omits the volumes, and its products are never installed
// in one. A cached environment therefore neither contains nor changes volume data.

// inVolume reports whether a path of the project is a mount point or below one.
func (f *files) inVolume(name string) bool {
	return slices.ContainsFunc(f.volumes, func(point string) bool { return slashpath.Within(name, point) })
}

// leadsIntoVolume is inVolume for a path whose parents may be symbolic links.
func (f *files) leadsIntoVolume(name string) bool {
	if len(f.volumes) == 0 {
		return false
	}
	if f.inVolume(name) {
		return true
	}
	root, _ := filepath.EvalSymlinks(f.root.Name()) // it is open, so it exists
	for dir := filepath.Dir(name); dir != "."; dir = filepath.Dir(dir) {
		if resolved, err := filepath.EvalSymlinks(filepath.Join(root, dir)); err == nil {
			return f.inVolume(strings.TrimPrefix(resolved+name[len(dir):], root+"/"))
		}
	}
	return false
}

// omitVolumeProducts removes the products that would be written to a volume from b, which is this
// job's copy of the build's record.
func (j *job) omitVolumeProducts(b *built) {
	var omitted []string
	b.Products = slices.DeleteFunc(b.Products, func(p product) bool {
		omit := j.files.leadsIntoVolume(string(p.Path))
		if omit && !p.Mode.IsDir() {
			omitted = append(omitted, string(p.Path))
		}
		return omit
	})
	if len(omitted) > 0 {
		j.say("ignoring %s from the setup, which cannot write to volumes; create such files in a job instead", summarizePaths(omitted))
	}
}
