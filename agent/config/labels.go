package config

import (
	"fmt"
	"maps"
	"slices"

	"rcd/internal/text/yamlconf"
	"rcd/model"
)

// maxLabel limits the key and the value of a label in bytes, like the lease table.
const maxLabel = 1024

// LabelsOf returns the declared labels of a device: those of the host, its rack, and the device's own,
// which have priority. The caller owns the result.
func (c *Config) LabelsOf(d Device) map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, c.Labels)
	if c.Rack != "" {
		labels[model.RackLabel] = c.Rack
	}
	maps.Copy(labels, d.Labels)
	return labels
}

// checkLabels rejects labels of the host with which the agent could not register.
func (f *fileConfig) checkLabels() error {
	if len(f.Rack) > maxLabel {
		return keyError{"rack", fmt.Errorf("rack %.40q… is longer than %d bytes; shorten it", f.Rack, maxLabel)}
	}
	if other, ok := f.Labels[model.RackLabel]; ok && f.Rack != "" && !model.SameRack(other, f.Rack) {
		return keyError{"rack", fmt.Errorf("rack is %q, but labels has rack %.40q; remove one", f.Rack, other)}
	}
	for _, key := range slices.Sorted(maps.Keys(f.Labels)) {
		if key == "" || len(key) > maxLabel || len(f.Labels[key]) > maxLabel {
			return keyError{"labels", fmt.Errorf("label %.40q: use a key of 1 to %d bytes, and a value within the same limit", key, maxLabel)}
		}
	}
	return nil
}

// noticeRacks adds a notice if the devices are in different racks.
func (f *fileConfig) noticeRacks(d *yamlconf.Document) {
	first := ""
	for _, device := range f.Devices {
		rack := f.LabelsOf(device.Device)[model.RackLabel]
		if first == "" {
			first = rack
		} else if rack != "" && !model.SameRack(rack, first) {
			d.Noticef(d.Line("devices"), "the devices are in the racks %q and %q, and the host uses the rack of the first device by name; set rack once, for the host", first, rack)
			return
		}
	}
}
