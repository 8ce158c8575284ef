package job

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/internal/files/checkpoint"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// This file refuses a job that may run on a host without a model that an earlier job wrote beside
// the project.

// addOutsideModel records the model that a finished job wrote beside the project, if any.
func (s *search) addOutsideModel(j *earlierJob) {
	if j.OutsideModel != nil && !s.loop.includes(j) {
		s.outside.Store(j.Job, j.OutsideModel)
	}
}

// checkOutsideModels records a change for each such directory that the job has no volume for.
func (r *Tracker) checkOutsideModels(ctx context.Context, o client.SubmitOptions, s *search) error {
	if s.record == nil || s.tree == nil {
		return nil
	}
	writers, newest := map[string]string{}, map[string]*model.OutsideModel{}
	for _, j := range s.record.Recent(len(s.record.Jobs)) {
		m := s.record.Jobs[j].OutsideModel
		if unfetched, found := s.outside.Load(j); found {
			m, _ = unfetched.(*model.OutsideModel)
		}
		if m != nil && !r.hasVolumeFor(s.dir, m.Path) && !r.wasIgnored(change{key: keyOfOutside(m)}) {
			writers[m.Path], newest[m.Path] = j.ID, m
		}
	}
	if len(newest) == 0 {
		return nil
	}
	devices, err := r.possibleDevices(ctx, o)
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		if slices.ContainsFunc(devices, func(id string) bool { return !strings.HasPrefix(id, newest[name].Host+":") }) {
			r.addChanges([]change{r.describeOutsideModel(s.dir, writers[name], newest[name])})
		}
	}
	return err
}

func keyOfOutside(m *model.OutsideModel) string { return "model in " + m.Path }

// hasVolumeFor reports whether the job has a volume at, above or below an absolute path.
func (r *Tracker) hasVolumeFor(project, name string) bool {
	return slices.ContainsFunc(r.Volumes, func(v model.Volume) bool {
		point := filepath.ToSlash(volumeentry.LocalPath(project, v.Path))
		return slashpath.Within(name, point) || slashpath.Within(point, name)
	})
}

// possibleDevices returns the IDs of the devices on which a new job could start.
func (r *Tracker) possibleDevices(ctx context.Context, o client.SubmitOptions) ([]string, error) {
	if r.again != nil && o.DeviceID+o.Selector == "" {
		o.DeviceID, o.Selector = r.again.Changes.DeviceID, r.again.job.Selector
	}
	if id := cmp.Or(r.hold, o.Hold, o.Job); id != "" {
		host, err := r.Client.Job(ctx, id)
		if err != nil {
			return nil, err
		}
		o.DeviceID, o.Selector = host.DeviceID, host.Selector
	}
	if o.DeviceID != "" {
		return strings.Split(o.DeviceID, ","), nil
	}
	request := client.ExplainOptions{Selector: r.onVolumeHosts(o.Selector), NoGPU: o.NoGPU, Count: o.Count, VRAMBytes: o.VRAMBytes}
	e, err := r.Client.Explain(ctx, request)
	if err == nil && len(e.Matching) == 0 && r.AnyGPU {
		request.Selector = r.onVolumeHosts(withoutGPU)
		e, err = r.Client.Explain(ctx, request)
	}
	if err != nil {
		return nil, err
	}
	return e.Matching, nil
}

func (r *Tracker) describeOutsideModel(project, writer string, m *model.OutsideModel) change {
	name, err := filepath.Rel(project, m.Path)
	if err != nil {
		name = m.Path
	}
	name = filepath.ToSlash(name)
	c := change{key: keyOfOutside(m)}
	c.text = fmt.Sprintf("%s wrote a model to %q, which is outside the project and only on %s, but this job may run on another host", writer, name, m.Host)
	if !checkpoint.HasModelExtension(name) { // a volume is a directory
		add := suggest.RC("Make it a volume, so that jobs run on "+m.Host, "volume", "add", r.MountPointArgument(project, model.Volume{Path: name}), "--on", m.Host, "--dir", m.Dir)
		c.choices = append(c.choices, add)
	}
	option := "--select " + model.HostLabel + "=" + m.Host
	if r.Tool {
		option = fmt.Sprintf(`"select":"%s=%s"`, model.HostLabel, m.Host)
	}
	c.choices = append(c.choices, suggest.Advice("Run this job there: add "+option))
	return c
}
