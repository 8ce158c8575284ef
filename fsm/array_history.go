package fsm

import (
	"rcd/internal/sorted"
	"rcd/model"
	"rcd/scheduler"
)

// wholeArray is the At value of a history index key that represents a whole templated array. The
// members share a submitter, name and pinned devices, so one key with the array's number suffices.
const wholeArray = 1

// indexHistory adds the history index keys for j's array, or removes them if sign is -1.
func (v *View) indexHistory(j *model.Job, sign int64) {
	change := func(x *index[namedKey], name string) {
		key := namedKey{name, scheduler.Order{At: wholeArray, Number: j.Array}}
		if sign > 0 {
			x.add(key)
		} else {
			x.drop(key)
		}
	}
	change(&v.bySubmitter, j.Submitter)
	if j.Name != "" {
		change(&v.byName, j.Name)
	}
	for _, d := range j.PinnedDevices() {
		change(&v.byDevice, d)
	}
}

// history lists the jobs stored under name in a history index, expanding array keys to members.
func (v *View) history(x *index[namedKey], name string) list {
	single := named(x, name)
	return func(atMost uint64) (uint64, bool) {
		number, ok := single(atMost)
		if !ok {
			number = 0
		}
		sorted.SetTree(x.tree).Descend(namedKey{name, scheduler.Order{At: wholeArray, Number: atMost}}, func(k namedKey) bool {
			if k.name != name || k.At != wholeArray {
				return false
			}
			member := v.lastMember(v.arrays.get(k.Number), atMost)
			number = max(number, member)
			return member == 0
		})
		return number, number != 0
	}
}

// lastMember returns the highest number of a member that is not above atMost, or 0.
func (v *View) lastMember(a *model.Array, atMost uint64) (number uint64) {
	v.jobs.tree.Descend(min(atMost, a.Number+uint64(a.Size)-1), func(n uint64, c any) bool {
		if c.(*cell[model.Job]).row.Array == a.Number { // see ArrayMembers
			number = n
		}
		return number == 0 && n > a.Number
	})
	return number
}
