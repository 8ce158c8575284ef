package fsm

import (
	"cmp"
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// sheetPut replaces usage sheets of a host. An empty sheet is deleted.
func (t *txn) sheetPut(b *command.SheetPut) outcome {
	if a := t.reporter(b.Host, b.Instance); a.Code != command.OK {
		return a
	}
	var named []string
	var total, before int64
	for _, s := range b.Sheets {
		id := model.DeviceID(b.Host, s.Name)
		switch {
		case s.Name != "" && !t.hasDeviceOrParts(b.Host, s.Name):
			return reject(command.DeviceNotFound, "host %q has not registered device %q; register it first", b.Host, short(s.Name)).
				with(steps.ListDevices)
		case slices.Contains(named, id):
			return reject(command.BadRequest, "duplicate usage sheet; send one for each device")
		case int64(len(s.Body)) > t.settings.MaxSheetBytes:
			return reject(command.SheetTooLarge, "a usage sheet can have at most %d bytes and this one has %d; shorten it", t.settings.MaxSheetBytes, len(s.Body))
		}
		named = append(named, id)
		total += int64(len(s.Body))
	}
	for _, s := range rowsOn(&t.sheets, b.Host, func(s *model.Sheet) string { return s.Host }) {
		before += int64(len(s.Body))
		if !slices.Contains(named, model.DeviceID(s.Host, s.Name)) {
			total += int64(len(s.Body))
		}
	}
	// If the limit was lowered, a change that reduces the total is still accepted.
	if total > t.settings.MaxSheetsBytes && total >= before {
		return reject(command.SheetTooLarge, "the usage sheets of a host can have at most %d bytes in total and these have %d; shorten them", t.settings.MaxSheetsBytes, total)
	}
	t.recordContact(b.Host)
	if len(b.Sheets) == 0 {
		return outcome{}
	}
	for _, s := range b.Sheets {
		id := model.DeviceID(b.Host, s.Name)
		if s.Body == "" {
			t.sheets.remove(id)
			continue
		}
		t.sheets.put(model.Sheet{Host: b.Host, Name: s.Name, Body: s.Body, UpdatedAtMS: t.NowMS()})
	}
	t.emit(command.Event{Kind: command.EventSheets, Host: b.Host})
	return outcome{}
}

// hasDeviceOrParts reports whether a host has a device with this name, or parts of a GPU with it.
func (v *View) hasDeviceOrParts(host, name string) bool {
	return slices.ContainsFunc(v.DevicesOfGPU(model.DeviceID(host, name)), func(d *model.Device) bool { return d.Host == host })
}

// Sheet returns the usage sheet of a device, that of its divided GPU, that of its host, or nil. The
// sheet of a host has an empty Name.
func (v *View) Sheet(d *model.Device) *model.Sheet {
	if s := v.sheets.get(d.ID); s != nil {
		return s
	}
	gpu, _ := d.GPU()
	return cmp.Or(v.sheets.get(gpu), v.sheets.get(model.DeviceID(d.Host, "")))
}
