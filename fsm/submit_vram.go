package fsm

import (
	"fmt"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/model/selector"
)

// model.JobSpec.SelectHosts turns a job's GPU memory into selector terms. This file checks the
// request against named devices, and explains why a selector matches nothing.

// vramOf returns the advertised memory of a GPU or a part in bytes, or 0 if it is unknown.
func vramOf(d *model.Device) int64 {
	label, _ := d.Label("vram")
	return selector.NewValue(label).CardBytes()
}

// checkVRAM rejects a job if one of the given devices is too small for it, or if they combine a part
// with another device. The devices must exist.
func (t *txn) checkVRAM(devices []string, s *model.JobSpec) outcome {
	for _, id := range devices {
		d := t.mustDevice(id)
		switch {
		case d.IsPart() && len(devices) > 1:
			return reject(command.BadRequest, "%s is a part of a GPU, and a job can have no other device with it; name one part, or whole GPUs", id)
		case s.VRAMBytes == 0 || t.hasVRAM(d, s.VRAMBytes):
		case vramOf(d) == 0:
			return reject(command.NoMatchingDevice, "%s has no known GPU memory; omit --vram, or use another device", id).with(steps.ListDevices)
		default:
			return reject(command.NoMatchingDevice, "the job needs %s of GPU memory, and %s has %s; lower --vram, or use another device",
				model.FormatMemory(s.VRAMBytes), id, usableVRAM(d, s.VRAMBytes)).with(steps.ListDevices)
		}
	}
	return outcome{}
}

// hasVRAM reports whether a device is large enough for a request, by the rules of selectors.
func (v *View) hasVRAM(d *model.Device, bytes int64) bool {
	parsed, err := v.parseSelector(model.VRAMSelector(bytes))
	return err == nil && parsed.WithParts().Match(d.Label)
}

// usableVRAM formats the size of a device that is too small for a request. If the advertised size
// would seem large enough, it uses the exact one, which applies unless the request is in whole GiB.
func usableVRAM(d *model.Device, requested int64) string {
	if vramOf(d) < requested {
		return model.FormatMemory(vramOf(d))
	}
	label, _ := d.Label("vram")
	return short(label)
}

// dividedText explains that an ID names a divided GPU, or returns "" if it does not.
func (v *View) dividedText(id string) string {
	for _, d := range v.DevicesOfGPU(id) {
		if d.ID != id && !d.Absent {
			_, parts := d.GPU()
			return fmt.Sprintf("%s is divided into %s; use --vram SIZE instead of a device, or name a part, such as %s", id, textfmt.Count(parts, "part"), d.ID)
		}
	}
	return ""
}

// blameVRAM rewrites a NoMatchingDevice message if unmetVRAM knows the cause.
func (t *txn) blameVRAM(s *model.JobSpec, a outcome) outcome {
	if a.Code != command.NoMatchingDevice {
		return a
	}
	if text := t.unmetVRAM(s); text != "" {
		a.Message = text
	}
	return a
}

// unmetVRAM explains why no device matches a job, if the cause is its GPU memory or that the GPUs
// are divided. Otherwise it returns "".
func (v *View) unmetVRAM(s *model.JobSpec) string {
	if s.Pinned != "" {
		return v.dividedText(s.Pinned)
	}
	parsed, err := v.parseSelector(s.Selector)
	if err != nil || v.meta.Feature < command.LevelParts || v.largestMatch(parsed) != nil {
		return ""
	}
	switch part := v.largestMatch(parsed.WithParts()); {
	case part != nil && (s.PerHost() > 1 || s.Hosts > 1):
		return "only parts of GPUs match, and a job with several devices needs whole GPUs; request one device, with --vram SIZE"
	case part != nil:
		return "only parts of GPUs match; to get one, state the GPU memory that the job needs, up to --vram " + model.FormatMemory(vramOf(part))
	case s.VRAMBytes == 0:
		return ""
	}
	anySize := *s
	anySize.VRAMBytes = model.MinVRAMBytes
	anySize.SelectHosts()
	if parsed, err = v.parseSelector(anySize.Selector); err != nil {
		return ""
	}
	largest := v.largestMatch(parsed)
	if largest == nil {
		return ""
	}
	return fmt.Sprintf("no matching device has %s of GPU memory; the largest is %s with %s; lower --vram",
		model.FormatMemory(s.VRAMBytes), largest.ID, usableVRAM(largest, s.VRAMBytes))
}

// largestMatch returns the declared device with the most GPU memory that could match, or nil.
func (v *View) largestMatch(sel selector.Selector) (largest *model.Device) {
	var most int64
	for _, d := range v.devices.scan {
		if d.Absent || !sel.MatchStable(d.Label) {
			continue
		}
		if size := vramOf(d); largest == nil || size > most {
			largest, most = d, size
		}
	}
	return largest
}
