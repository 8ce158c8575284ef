package project

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/internal/text/textfile"
	"rcd/internal/text/yamlconf"
	"rcd/model"
)

// volumeItem is an item of the volume key. Its path is relative to the directory that its section
// syncs, or else to the file.
type volumeItem struct {
	model.Volume
	line int
}

func (s *section) readVolume(text string, line int) error {
	v, err := parseVolumeItem(text)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(s.volumes, func(other volumeItem) bool { return other.Path == v.Path }) {
		return fmt.Errorf("%q is listed twice; remove one entry", v.Path)
	}
	s.volumes = append(s.volumes, volumeItem{v, line})
	return checkPath("./" + text)
}

// volumeText returns the text of one item under the volume key, or "" if the item is invalid. YAML
// parses a declaration such as data:ro as a mapping if it has a space after the colon or appears in
// brackets, so volumeText converts such a mapping back to text.
func volumeText(item yamlconf.Value) string {
	if !item.IsMapping() {
		return item.Text()
	}
	var pairs []string
	for key, value := range item.Pairs() {
		pairs = append(pairs, key.Text()+":"+value.Text())
	}
	if len(pairs) != 1 {
		return ""
	}
	if _, declared := volumeentry.ParseDeclaration(pairs[0]); !declared {
		return ""
	}
	return pairs[0]
}

func parseVolumeItem(text string) (model.Volume, error) {
	if v, declared := volumeentry.ParseDeclaration(text); declared {
		return v, nil
	}
	if !strings.Contains(text, "=") {
		return model.Volume{}, fmt.Errorf("invalid volume %.100q; use PATH:ro, PATH:rw or PATH:outputs, or name a directory with PATH=[HOST,...:]DIR[:ro|:outputs]", text)
	}
	return volumeentry.Parse(text)
}

// sourceOf identifies an item of a profile in the file. The item's path is relative to base.
func (at *location) sourceOf(profile, base string, item model.Volume) volumeentry.Source {
	checkout := filepath.Dir(at.path)
	slot := volumestate.Slot{Checkout: checkout, Profile: profile, Path: volumeentry.MountPoint(checkout, base, item.Path)}
	return volumeentry.Source{Slot: slot, Declared: volumeentry.IsDeclaration(item)}
}

// volumesOfFile merges the sections' volumes by path, for a job that syncs the directory root.
func (m *merger) volumesOfFile(root string) (all model.Volumes, sources volumeentry.Sources, origins map[string]Origin) {
	sources, origins = volumeentry.Sources{}, map[string]Origin{}
	for _, s := range slices.Backward(m.sections) {
		if s.has(keyVolume) && len(s.volumes) == 0 {
			all = nil
		}
		base := resolved(filepath.Join(filepath.Dir(m.path), cmp.Or(s.Sync, m.file.defaults.Sync)))
		for _, item := range s.volumes {
			source := m.sourceOf(valueIf(s.source == Profile, m.Profile), base, item.Volume)
			item.Path = volumeentry.MountPoint(cmp.Or(root, base), base, item.Path)
			all, sources[item.Path] = volumeentry.Set(all, item.Volume), source
			origins[item.String()] = Origin{From: s.source, Line: item.line}
		}
	}
	maps.DeleteFunc(sources, func(name string, _ volumeentry.Source) bool {
		return !slices.ContainsFunc(all, func(v model.Volume) bool { return v.Path == name })
	})
	return all, sources, origins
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
	all, sources, origins := m.volumesOfFile(root)
	if root == "" || slices.Contains(m.Without, keyVolume) {
		cause := cmp.Or(valueIf(root == "", "no sync"), m.flag("without"))
		m.reportVolumes(all, origins, cause)
		all, sources = nil, nil
	} else if m.file == nil && m.Profile != NoProfile && !m.Tool { // --sync names a project elsewhere
		if all, sources, err = DefaultVolumes(conf, root); err != nil {
			return err
		}
	}
	m.VolumeSources = sources
	if m.Volumes, err = volumeentry.ApplyFlags(all, sources, m.VolumeFlags, root, m.Dir); err != nil {
		return err
	}
	if root == "" && len(m.Volumes) > 0 {
		return fmt.Errorf("volumes are mounted into a project; add %s", m.flag(keySync))
	}
	m.reportVolumes(m.Volumes, origins, "")
	if err = volumeentry.Validate(m.Volumes); err != nil && len(all) > 0 {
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
		m.report.Options = slices.Insert(m.report.Options, at, Option{Key: keyVolume, Value: volumeentry.Text(v), Origin: origin})
	}
}

// DefaultVolumes returns the volumes that the project's defaults give to a job that syncs root,
// which is absolute and has no symlinks. An invalid file is an error only if it may list volumes.
func DefaultVolumes(conf config.Config, root string) (model.Volumes, volumeentry.Sources, error) {
	starts := []string{root}
	here, _ := os.Getwd() // a deleted directory has no file
	if _, inside := localpath.Below(root, resolved(here)); inside {
		starts = []string{here, root}
	} else if _, above := localpath.Below(resolved(here), root); above {
		starts = []string{root, here}
	}
	for _, dir := range starts {
		m := &merger{Request: &Request{Dir: dir}}
		if _, err := m.open(conf); err != nil && m.mayListVolumes() {
			return nil, nil, &failure.Usage{Text: err.Error()}
		}
		if m.file != nil {
			m.sections = []*section{m.file.defaults}
			all, sources, _ := m.volumesOfFile(root)
			return all, sources, nil
		}
	}
	return nil, nil, nil
}

func (m *merger) mayListVolumes() bool {
	if m.location == nil || checkRegular(m.path) != nil {
		return false
	}
	data, err := textfile.ReadFile(m.path, yamlconf.MaxSize)
	_, undecodable := textfile.Text(data)
	return errors.As(err, new(textfile.SizeError)) || undecodable != nil || strings.Contains(textfile.Decode(data), keyVolume)
}
