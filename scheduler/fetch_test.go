package scheduler

import (
	"slices"

	"rcd/model"
)

// This file has the rules of feature level 5 for the oracle.

// tooOld reports whether a job needs served files, and the agent of a device cannot fetch them.
func tooOld(j *model.Job, d *model.Device) bool {
	protocol, _ := d.Label(model.ProtocolLabel)
	return j.FetchFrom() != "" && protocol != "7"
}

// atSource returns free devices that are not suspect and include the source of a job, or nil.
func (o *oracle) atSource(j *model.Job, r *reserved) []*model.Device {
	if j.FetchFrom() == "" || (j.Preempts != nil && j.Hosts > 1) {
		return nil
	}
	near := *o
	near.source = j.FetchFrom()
	devices := near.free(j, r)
	if !slices.ContainsFunc(devices, func(d *model.Device) bool { return d.Host == near.source }) {
		return nil
	}
	return devices
}

// preferred is free with the preference for the source.
func (o *oracle) preferred(j *model.Job, r *reserved) []*model.Device {
	if devices := o.atSource(j, r); devices != nil {
		return devices
	}
	return o.free(j, r)
}
