package api

import (
	"slices"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// changedAxes returns the axes for the rerun of a job array. An axis is a parameter and its list of
// values. Each axis in changes replaces the axis of the same name in earlier, or else is added. A
// new table (a group of axes that vary together) takes the position of the first axis that it
// replaces. The function modifies the slice changes.
func changedAxes(earlier, changes []model.Axis) ([]wire.Axis, error) {
	if len(changes) > 0 {
		if _, err := model.CheckAxes(changes); err != nil {
			return nil, invalidArray(err)
		}
	}
	for i, axis := range changes {
		if at := indexOfAxis(earlier, axis.Name); at >= 0 {
			changes[i].Name = earlier[at].Name // keep the spelling of the command's {placeholder}
		}
	}
	var all [][]model.Axis
	rest := model.Dimensions(changes)
	for _, old := range model.Dimensions(earlier) {
		unchanged := slices.IndexFunc(old, func(a model.Axis) bool { return indexOfAxis(changes, a.Name) < 0 })
		replaced := slices.IndexFunc(old, func(a model.Axis) bool { return indexOfAxis(changes, a.Name) >= 0 })
		if replaced < 0 {
			all = append(all, old)
			continue
		}
		if unchanged >= 0 { // the unchanged column would be paired with values from other rows
			return nil, badRequest("%q and %q are columns of one table, and only %[1]q has new values; give all its columns, as with --each @FILE", old[replaced].Name, old[unchanged].Name)
		}
		for _, axis := range old {
			if at := slices.IndexFunc(rest, func(axes []model.Axis) bool { return indexOfAxis(axes, axis.Name) >= 0 }); at >= 0 {
				all = append(all, rest[at])
				rest = slices.Delete(rest, at, at+1)
			}
		}
	}
	return joinDimensions(append(all, rest...)), nil
}

// indexOfAxis returns the index of the job array parameter with the given name, or -1. It ignores
// case, because names that differ only in case set the same environment variable.
func indexOfAxis(axes []model.Axis, name string) int {
	return slices.IndexFunc(axes, func(a model.Axis) bool { return strings.EqualFold(a.Name, name) })
}

// joinDimensions flattens groups of array parameters that vary together into one list, reversing
// model.Dimensions. It gives each group a new ID (Axis.Table), because the groups come from the
// original request and the rerun request, whose IDs may collide.
func joinDimensions(dimensions [][]model.Axis) (each []wire.Axis) {
	for i, axes := range dimensions {
		for _, axis := range axes {
			if axis.Table != 0 {
				axis.Table = uint32(i + 1)
			}
			each = append(each, wire.Axis(axis))
		}
	}
	return each
}
