package describe

import (
	"fmt"
	"sync"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/model/selector"
	"rcd/wire"
)

// effectiveLabel returns the value of a label, or "". A detected value overrides a declared one.
func effectiveLabel(d wire.DeviceView, key string) (value string) {
	for _, l := range d.Device.Labels {
		if l.Key == key && (value == "" || l.Source == "detected") {
			value = l.Value
		}
	}
	return value
}

func deviceModel(d wire.DeviceView) string { return effectiveLabel(d, "model") }

// cardSizes caches cardSize by label. Thousands of devices have only a few different ones.
var cardSizes sync.Map

func deviceMemory(d wire.DeviceView) string {
	label := effectiveLabel(d, GPULabel)
	if d.PartOf != "" {
		return label // a part has no advertised size to round to
	}
	size, known := cardSizes.Load(label)
	if !known {
		size = cardSize(label)
		cardSizes.Store(label, size)
	}
	return size.(string)
}

// cardSize returns the most whole GiB that a selector finds equal to a label, such as 80G for
// 81559M, or else the label.
func cardSize(label string) string {
	const largest = 1 << 40 // above any card; it limits the search
	bytes, err := typed.Size(label)
	if err != nil || bytes > largest {
		return label
	}
	reported := bytes >> 30
	for gib := reported + reported/10 + 2; gib >= max(reported, 1); gib-- { // drivers report up to 8 % less
		size := fmt.Sprint(gib, "G")
		equal, err := selector.Parse(GPULabel + "=" + size)
		if err == nil && equal.Match(func(key string) (string, bool) { return label, key == GPULabel }) {
			return size
		}
	}
	return label
}

// deviceUtilization returns a text such as "97%", or "" if it is not known.
func deviceUtilization(d wire.DeviceView) string {
	if d.Load == nil || d.Load.Utilization == nil {
		return ""
	}
	return fmt.Sprint(*d.Load.Utilization, "%")
}

// usedMemory returns a text such as "61G" or "0.4G", or "" if it is not known.
func usedMemory(d wire.DeviceView) string {
	if d.Load == nil || d.Load.MemoryUsed == nil {
		return ""
	}
	gib := float64(*d.Load.MemoryUsed) / (1 << 30)
	if gib < 0.05 || gib >= 9.95 {
		return fmt.Sprintf("%.0fG", gib)
	}
	return fmt.Sprintf("%.1fG", gib)
}

// HasGPU reports whether a device has, or can have, figures that change without an event.
func HasGPU(d wire.DeviceView) bool { return d.Load != nil || effectiveLabel(d, GPULabel) != "" }

// DevicesWithCards is ShortDevices with the model and the memory: "box:gpu0 (RTX 4090, 24G)".
func DevicesWithCards(job *wire.Job) string {
	return human.WithNote(ShortDevices(job), human.Clean(wire.CardsText(job.Cards)))
}

// Assignment returns a phrase such as "assigned to box:gpu0 (A100)", followed by InheritedLimit.
func Assignment(job *wire.Job) string {
	return "assigned to " + DevicesWithCards(job) + InheritedLimit(job)
}

// InheritedLimit returns a clause with the time limit that a job inherited from its devices, or "".
// The user did not state that limit, and would otherwise learn of it only when the job is killed.
func InheritedLimit(job *wire.Job) string {
	if !job.LimitOfDevice {
		return ""
	}
	return ", with an inherited time limit of " + model.Seconds(job.MaxRuntimeSeconds)
}
