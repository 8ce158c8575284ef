package project

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"rcd/cmd/rc/internal/config"
	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/job"
	"rcd/model"
)

// volumeItem is an item of the volume key. Its path is relative to the directory that its section
// syncs, or else to the file.
type volumeItem struct {
	model.Volume
	line int
}

func (s *section) readVolume(text string, line int) error {
	v, err := job.ParseVolumeEntry(text)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(s.volumes, func(other volumeItem) bool { return other.Path == v.Path }) {
		return fmt.Errorf("%q is listed twice; remove one entry", v.Path)
	}
	s.volumes = append(s.volumes, volumeItem{v, line})
	return checkPath("./" + text)
}

// volumesOfFile merges the sections' volumes by path, for a job that syncs the directory root.
func (m *merger) volumesOfFile(root string) (all model.Volumes, origins map[string]Origin) {
	origins = map[string]Origin{}
	for _, s := range slices.Backward(m.sections) {
		if s.has(keyVolume) && len(s.volumes) == 0 {
			all = nil
		}
		base := resolved(filepath.Join(filepath.Dir(m.path), cmp.Or(s.Sync, m.file.defaults.Sync)))
		for _, item := range s.volumes {
			item.Path = job.MountPoint(cmp.Or(root, base), base, item.Path)
			all = job.SetVolume(all, item.Volume)
			origins[item.String()] = Origin{From: s.source, Line: item.line}
		}
	}
	return all, origins
}

// resolved returns a directory without symlinks, if it exists.
func resolved(dir string) string {
	target, _ := filepath.EvalSymlinks(dir)
	return cmp.Or(target, dir)
}

// mergeVolumes sets Volumes from the file, if there is one, and from the flags.
func (m *merger) mergeVolumes(conf config.Config) (err error) {
	root := m.Sync
	if root != "" {
		if !filepath.IsAbs(root) {
			root = filepath.Join(resolved(m.Dir), root)
		}
		root = resolved(root)
	}
	all, origins := m.volumesOfFile(root)
	if root == "" || slices.Contains(m.Without, keyVolume) {
		cause := cmp.Or(valueIf(root == "", "no sync"), m.flag("without"))
		m.reportVolumes(all, origins, cause)
		all = nil
	} else if m.file == nil && m.Profile != NoProfile && !m.Tool { // --sync names a project elsewhere
		if all, err = DefaultVolumes(conf, root); err != nil {
			return err
		}
	}
	if m.Volumes, err = job.ApplyVolumeFlags(all, m.VolumeFlags, root, m.Dir); err != nil {
		return err
	}
	if root == "" && len(m.Volumes) > 0 {
		return fmt.Errorf("volumes are mounted into a project; add %s", m.flag(keySync))
	}
	m.reportVolumes(m.Volumes, origins, "")
	if err = m.Volumes.Validate(); err != nil && len(all) > 0 {
		return fmt.Errorf("%w; to ignore the volumes in %s, use %s %s", err, FileName, m.flag("without"), keyVolume)
	}
	return err
}

func (m *merger) reportVolumes(all model.Volumes, origins map[string]Origin, leftOut string) {
	if m.report == nil {
		return
	}
	for _, v := range all {
		origin := cmp.Or(origins[v.String()], Origin{From: Flags})
		origin.LeftOut = leftOut
		at := len(m.report.Options)
		if leftOut != "" {
			at = 0
		}
		m.report.Options = slices.Insert(m.report.Options, at, Option{Key: keyVolume, Value: v.String(), Origin: origin})
	}
}

// DefaultVolumes returns the volumes that the project's defaults give to a job that syncs root,
// which is absolute and has no symlinks. An invalid file is an error only if it may list volumes.
func DefaultVolumes(conf config.Config, root string) (model.Volumes, error) {
	starts := []string{root}
	here, _ := os.Getwd() // a deleted directory has no file
	if _, inside := below(root, resolved(here)); inside {
		starts = []string{here, root}
	} else if _, above := below(resolved(here), root); above {
		starts = []string{root, here}
	}
	for _, dir := range starts {
		m := &merger{Request: &Request{Dir: dir}}
		if _, err := m.open(conf); err != nil && m.mayListVolumes() {
			return nil, &failure.Usage{Text: err.Error()}
		}
		if m.file != nil {
			m.sections = []*section{m.file.defaults}
			all, _ := m.volumesOfFile(root)
			return all, nil
		}
	}
	return nil, nil
}

func (m *merger) mayListVolumes() bool {
	if m.location == nil || checkRegular(m.path) != nil {
		return false
	}
	data, _ := os.ReadFile(m.path)
	return bytes.Contains(bytes.ReplaceAll(data, []byte{0}, nil), []byte(keyVolume)) // also in UTF-16
}
