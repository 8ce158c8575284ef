package config

import (
	"fmt"

	"rcd/agent/probe"
	"rcd/model"
)

// Card returns the device whose settings apply to a name: the divided GPU for a part of any
// division, and otherwise the name itself.
func (c *Config) Card(name string) string {
	if find(c.Devices, name) != nil {
		return name // even if it is named like a part
	}
	card, _ := model.GPUOf(name)
	return card
}

// PartLabelsOf is LabelsOf for each part of a device.
func (c *Config) PartLabelsOf(d Device) map[string]string {
	labels := c.LabelsOf(d)
	probe.DivideLabels(labels, d.Parts)
	return labels
}

// checkParts checks the division of a device. The agent checks the size of a real GPU once it has
// found it.
func (f *fileConfig) checkParts(d fileDevice) error {
	if d.Parts == 0 {
		return nil
	}
	if d.Parts < 2 || d.Parts > model.MaxParts {
		return fmt.Errorf("device %q: parts is %d; use 2 to %d, or remove the key for a whole GPU", d.Name, d.Parts, model.MaxParts)
	}
	if d.Hooks.OnAcquire != "" || d.Hooks.OnRelease != "" {
		return fmt.Errorf("device %q: parts cannot be combined with on_acquire or on_release, because a hook would run beside other jobs; remove one", d.Name)
	}
	if last := model.PartNames(d.Name, d.Parts)[d.Parts-1]; len(last) > maxDeviceName {
		return fmt.Errorf("device %.40q…: the names of its parts are longer than %d bytes; shorten the name", d.Name, maxDeviceName)
	}
	for _, other := range f.Devices {
		if card, parts := model.GPUOf(other.Name); parts > 1 && card == d.Name {
			return fmt.Errorf("device %q: the name %q is reserved for its parts; rename that device", d.Name, other.Name)
		}
	}
	if d.Kind != kindSimulated {
		return nil
	}
	if err := probe.CheckParts(f.LabelsOf(d.Device)["vram"], d.Parts); err != nil {
		return fmt.Errorf("device %q: %w", d.Name, err)
	}
	return nil
}
