package web

import (
	"html/template"
	"strings"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// deviceIDs returns the devices of a job, or those to which a queued one is pinned.
func deviceIDs(j *wire.Job) []string {
	if len(j.Devices) > 0 || j.DeviceID == "" {
		return j.Devices
	}
	return strings.Split(j.DeviceID, ",")
}

// listRanges is textfmt.DeviceRanges for IDs with commas between them.
func listRanges(ids string) string { return textfmt.DeviceRanges(strings.Split(ids, ",")) }

// devicesOf returns the devices of a job for a person, or else what it requests.
func devicesOf(j *wire.Job) string {
	if ids := deviceIDs(j); len(ids) > 0 {
		return textfmt.DeviceRanges(ids)
	}
	return requested(j)
}

// devicesPath returns the page of the only device of a job, of the host of several, or "".
func devicesPath(j *wire.Job) string {
	switch ids := deviceIDs(j); len(ids) {
	case 0:
		return ""
	case 1:
		return pathOf("devices", ids[0])
	default:
		host, _ := model.SplitDeviceID(ids[0])
		return pathOf("hosts", host)
	}
}

// took returns for how long a job has run, or "" if it has not started.
func (d *dashboard) took(j *wire.Job) template.HTML {
	switch {
	case j.StartedAt == nil:
		return ""
	case j.FinishedAt == nil:
		return d.since(j.StartedAt)
	}
	return template.HTML(duration(j.FinishedAt.Sub(*j.StartedAt)))
}
