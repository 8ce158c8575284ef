package scheduler

import (
	"slices"
	"strings"

	"rcd/internal/sorted"
	"rcd/model"
	"rcd/model/selector"
)

// labels is an index of the devices by label and value. A new selector is compared with each value,
// of which there are few, and not with each device: one request can contain a thousand selectors,
// and it must not delay the goroutine that applies entries.
type labels struct {
	keys sorted.Map[string, sorted.Map[string, *labelValue]] // by key and text; nil until the first label
	live bitset                                              // slots of all devices
}

// labelValue is a value of a label, and the devices with this value.
type labelValue struct {
	key, text string
	value     *selector.Value
	slots     []int32 // ascending
}

// replace replaces the labels of a device. It returns the new ones by key, and the sorted keys
// whose value has changed.
func (x *labels) replace(slot int, old []*labelValue, d *model.Device) (now []*labelValue, changed []string) {
	now = make([]*labelValue, 0, len(d.Declared)+len(d.Detected))
	dropBelow := func(key string) {
		for ; len(old) > 0 && old[0].key < key; old = old[1:] {
			x.drop(slot, old[0])
			changed = append(changed, old[0].key)
		}
	}
	effective(d, func(l *model.Label) {
		dropBelow(l.Key)
		if len(old) > 0 && old[0].key == l.Key {
			was := old[0]
			old = old[1:]
			if was.text == l.Value {
				now = append(now, was)
				return
			}
			x.drop(slot, was)
		}
		now = append(now, x.add(slot, l))
		changed = append(changed, l.Key)
	})
	for _, v := range old {
		x.drop(slot, v)
		changed = append(changed, v.key)
	}
	return now, changed
}

// effective visits the labels of a device by key. A detected label overrides a declared one. Both
// lists are sorted.
func effective(d *model.Device, visit func(*model.Label)) {
	declared, detected := d.Declared, d.Detected
	for len(declared) > 0 || len(detected) > 0 {
		switch {
		case len(detected) == 0 || (len(declared) > 0 && declared[0].Key < detected[0].Key):
			visit(&declared[0])
			declared = declared[1:]
			continue
		case len(declared) > 0 && declared[0].Key == detected[0].Key:
			declared = declared[1:]
		}
		visit(&detected[0])
		detected = detected[1:]
	}
}

func (x *labels) add(slot int, l *model.Label) *labelValue {
	if x.keys == nil {
		x.keys = sorted.NewMap[string, sorted.Map[string, *labelValue]](sorted.DefaultDegree)
	}
	values, ok := x.keys.Get(l.Key)
	if !ok {
		values = sorted.NewMap[string, *labelValue](sorted.DefaultDegree)
		x.keys.Set(l.Key, values)
	}
	v, ok := values.Get(l.Value)
	if !ok {
		v = &labelValue{key: l.Key, text: l.Value, value: selector.NewValue(l.Value)}
		values.Set(l.Value, v)
	}
	i, _ := slices.BinarySearch(v.slots, int32(slot))
	v.slots = slices.Insert(v.slots, i, int32(slot))
	return v
}

// drop removes a device from a value. It deletes unused values and keys.
func (x *labels) drop(slot int, v *labelValue) {
	i, _ := slices.BinarySearch(v.slots, int32(slot))
	if v.slots = slices.Delete(v.slots, i, i+1); len(v.slots) > 0 {
		return
	}
	values, _ := x.keys.Get(v.key)
	if values.Delete(v.text); values.Len() == 0 {
		x.keys.Delete(v.key)
	}
}

// holding returns the slots of the devices that match a term.
func (x *labels) holding(t *selector.Term) bitset {
	var holds bitset
	without := t.Holds(nil)
	if without {
		holds = slices.Clone(x.live)
	}
	if x.keys == nil {
		return holds
	}
	values, ok := x.keys.Get(t.Key())
	if !ok {
		return holds
	}
	values.Scan(func(_ string, v *labelValue) bool {
		if with := t.Holds(v.value); with != without {
			for _, slot := range v.slots {
				holds.set(int(slot), with)
			}
		}
		return true
	})
	return holds
}

// matching returns the slots of the devices that match a selector, and of those that match it
// without the terms on volatile labels.
func (x *labels) matching(sel selector.Selector) (matched, stable bitset) {
	matched, stable = slices.Clone(x.live), slices.Clone(x.live)
	terms := sel.Conditions()
	for i := range terms {
		holds := x.holding(&terms[i])
		matched.keep(holds)
		if !terms[i].Volatile() {
			stable.keep(holds)
		}
	}
	return matched, stable
}

// matches reports whether a device matches a target, and whether it does without the terms on
// volatile labels.
func (f *fleet) matches(slot int, t *target) (matched, stable bool) {
	if t.pinned != nil {
		is := slices.Contains(t.pinned, f.slots[slot].device.ID)
		return is, is
	}
	if t.host != "" && t.host != f.slots[slot].device.Host {
		return false, false
	}
	if d := f.slots[slot].device; t.whole && IsSlice(d) || SkipsDisplay(t.selector, d) {
		return false, false
	}
	matched, stable = true, true
	terms := t.selector.Conditions()
	for i := range terms {
		if t := &terms[i]; !t.Holds(f.value(slot, t.Key())) {
			matched = false
			if !t.Volatile() {
				return false, false
			}
		}
	}
	return matched, stable
}

// value returns the value of a label of a device, or nil.
func (f *fleet) value(slot int, key string) *selector.Value {
	values := f.slots[slot].labels
	i, ok := slices.BinarySearchFunc(values, key, func(v *labelValue, key string) int { return strings.Compare(v.key, key) })
	if !ok {
		return nil
	}
	return values[i].value
}
