package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// labelsReplace replaces the labels of one source by those that the host reports. It deletes
// missing keys, because an outdated label is worse than none. The labels of the other source do not
// change.
func (t *txn) labelsReplace(b *command.LabelsReplace) outcome {
	if a := t.reporter(b.Host, b.Instance); a.Code != command.OK {
		return a
	}
	if b.Source > model.Detected {
		return reject(command.BadRequest, "unknown label source; use declared or detected")
	}
	names := make([]string, 0, len(b.Sets))
	for i := range b.Sets {
		set := &b.Sets[i]
		if t.deviceOf(b.Host, set.Name) == nil {
			return reject(command.DeviceNotFound, "host %q has not registered device %q; register it first", b.Host, short(set.Name)).
				with(steps.ListDevices)
		}
		if a := t.checkLabels(set.Name, set.Labels, t.labelsKept(b.Host, set.Name, b.Source)); a.Code != command.OK {
			return a
		}
		names = append(names, set.Name)
	}
	slices.Sort(names)
	if len(slices.Compact(names)) != len(b.Sets) {
		return reject(command.BadRequest, "duplicate device; send one set for each")
	}
	t.recordContact(b.Host)
	for i := range b.Sets {
		row := *t.mustDevice(model.DeviceID(b.Host, b.Sets[i].Name))
		if b.Source == model.Detected {
			row.Detected = t.labels(t.withPartLabel(b.Sets[i].Labels, false))
		} else {
			row.Declared = t.labels(t.withPartLabel(withSlotLabel(row.Name, b.Sets[i].Labels), row.IsPart()))
		}
		t.putDevice(row)
	}
	return outcome{}
}

// deviceOf returns a device of the host by its name there, or nil. It compares the host, because a
// name with a colon could match a device of another host with the same prefix.
func (t *txn) deviceOf(host, name string) *model.Device {
	if d := t.devices.get(model.DeviceID(host, name)); d != nil && d.Host == host {
		return d
	}
	return nil
}

// labelsKept returns the number of labels that a device has from one source.
func (t *txn) labelsKept(host, device string, source model.Source) int {
	d := t.deviceOf(host, device)
	switch {
	case d == nil:
		return 0
	case source == model.Detected:
		return len(d.Detected)
	}
	return len(d.Declared)
}

// checkLabels rejects an invalid set of labels of one source. If the limit was lowered, a device
// can keep as many labels as it had: if its registration failed, the host would lose its jobs.
func (t *txn) checkLabels(device string, labels []model.KV, before int) outcome {
	if len(labels) > max(int(t.settings.MaxLabels), before) {
		return reject(command.LimitExceeded, "a device can have at most %d labels of one source; %q has %d", t.settings.MaxLabels, device, len(labels))
	}
	keys := make([]string, 0, len(labels))
	for _, l := range labels {
		keys = append(keys, l.Key)
		if len(l.Key) > maxLabel || len(l.Value) > maxLabel {
			return reject(command.LimitExceeded, "a label of %q is longer than %d bytes; shorten it", device, maxLabel)
		}
	}
	slices.Sort(keys)
	if len(slices.Compact(keys)) != len(labels) || slices.Contains(keys, "") {
		return reject(command.BadRequest, "%q has a duplicate or empty label key", device)
	}
	return outcome{}
}

// maxLabel is the maximum length of a key and of a value, in bytes.
const maxLabel = 1024

// labels returns the rows of a set, sorted.
func (t *txn) labels(set []model.KV) []model.Label {
	if len(set) == 0 {
		return nil
	}
	labels := make([]model.Label, len(set))
	for i, kv := range set {
		labels[i] = model.Label{Key: kv.Key, Value: kv.Value, UpdatedAtMS: t.NowMS()}
	}
	slices.SortFunc(labels, func(a, b model.Label) int { return strings.Compare(a.Key, b.Key) })
	return labels
}
