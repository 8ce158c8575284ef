package model

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// The device labels with which an agent reports MountFaults.
const (
	unresponsiveLabel = "rcd_mounts_unresponsive"
	unmountedLabel    = "rcd_mounts_missing"
	volumesLabel      = "rcd_volumes_unusable"
)

const (
	faultSeparator = ", "
	maxFaultsLabel = 1024 // bytes
)

// JobVolume identifies a volume by a job that mounts it and its position in that job's list. This
// avoids revealing the volume's directory, which is private.
type JobVolume struct {
	Job   uint64
	Index int // in JobSpec.Volumes
}

// MountFaults lists the file systems and volumes that jobs have tried to use on a host and that are
// still unavailable there. Jobs that do not need them can still run on the host, whereas a full
// disk or a broken container engine (see Inability) keeps whole classes of jobs away.
type MountFaults struct {
	Unresponsive []string // mount points
	Unmounted    []string // mount points
	// Volumes lists the volumes whose directories are missing or inaccessible. The submitter may
	// simply have mistyped the directory.
	Volumes []JobVolume
}

// Labels returns the device labels that report the faults. Each value is a sorted list, and omits
// entries that would make it longer than maxFaultsLabel.
func (f MountFaults) Labels() map[string]string {
	var volumes []string
	for _, v := range slices.SortedFunc(slices.Values(f.Volumes), func(a, b JobVolume) int {
		return cmp.Or(cmp.Compare(a.Job, b.Job), cmp.Compare(a.Index, b.Index))
	}) {
		volumes = append(volumes, fmt.Sprintf("%s:%d", JobID(v.Job), v.Index))
	}
	labels := map[string]string{}
	add := func(key string, values []string) {
		for _, value := range slices.Compact(values) {
			if labels[key] != "" {
				value = labels[key] + faultSeparator + value
			}
			if value = strings.Map(printable, value); len(value) <= maxFaultsLabel {
				labels[key] = value
			}
		}
	}
	add(unresponsiveLabel, slices.Sorted(slices.Values(f.Unresponsive)))
	add(unmountedLabel, slices.Sorted(slices.Values(f.Unmounted)))
	add(volumesLabel, volumes)
	return labels
}

func printable(r rune) rune {
	if unicode.IsControl(r) {
		return '?'
	}
	return r
}

// MountFaults returns the mount faults that the device's host reports.
func (d *Device) MountFaults() (f MountFaults) {
	list := func(key string) []string {
		if value, _ := find(d.Detected, key); value != "" {
			return strings.Split(value, faultSeparator)
		}
		return nil
	}
	f.Unresponsive, f.Unmounted = list(unresponsiveLabel), list(unmountedLabel)
	for _, text := range list(volumesLabel) {
		id, position, _ := strings.Cut(text, ":")
		job, isJob := ParseJobID(id)
		if index, err := strconv.Atoi(position); isJob && err == nil && index >= 0 {
			f.Volumes = append(f.Volumes, JobVolume{job, index})
		}
	}
	return f
}
