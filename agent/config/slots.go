package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"rcd/model"
)

// defaultSlots is the number of slots of a host with detected GPUs.
const defaultSlots = 2

// Slots returns the number of slots of the host. gpus: one of its devices is known to be a GPU.
func (c *Config) Slots(gpus bool) int {
	offByDefault := !gpus && c.CPUSlots == 0
	if _, known := c.SlotRunAs(); !known || c.NoCPUSlots || offByDefault {
		return 0
	}
	return cmp.Or(c.CPUSlots, defaultSlots)
}

// SlotRunAs returns the value of run_as for jobs in slots: that of the host, or without one, that of all
// devices. Slots that exist by default never use an account that no device uses, because it may have more
// rights. If known is false, the host has no slots.
func (c *Config) SlotRunAs() (runAs string, known bool) {
	var used []string
	for _, d := range c.Devices {
		used = append(used, cmp.Or(d.RunAs, c.RunAs))
	}
	switch {
	case c.Auto || len(used) == 0 || slices.Contains(used, c.RunAs):
		return c.RunAs, true
	case c.RunAs != "":
		return c.RunAs, c.CPUSlots > 0
	case len(slices.Compact(used)) == 1:
		return used[0], true
	}
	return "", false
}

// setSlots applies the key cpu_slots, which is nil if the file lacks it. The devices are set.
func (c *Config) setSlots(n *int) error {
	if n == nil {
		return nil
	}
	if *n < 0 || *n > model.MaxSlots {
		return fmt.Errorf("cpu_slots is %d; use a number from 0 to %d", *n, model.MaxSlots)
	}
	c.CPUSlots, c.NoCPUSlots = *n, *n == 0
	if _, known := c.SlotRunAs(); !known && *n > 0 {
		return errors.New("cpu_slots: the devices have different users and the host has none; set run_as to the user for jobs without a GPU")
	}
	return nil
}

// slotsText returns the value of cpu_slots for Changes.
func (c *Config) slotsText() string {
	if c.CPUSlots == 0 && !c.NoCPUSlots {
		return "default"
	}
	return strconv.Itoa(c.CPUSlots)
}
