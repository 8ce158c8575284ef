package controller

import (
	"slices"

	"rcd/fsm"
	"rcd/internal/metrics"
	"rcd/model"
)

// Metrics about racks whose hosts are unreachable ("silent"), which only the leader exports. An
// alert fires on rc_rack_silent. Alert rules use the other metrics to suppress the host, device and
// controller alerts that the rack's alert already covers.
var (
	metricRackSilent     = metrics.Gauge("rc_rack_silent", "1 if several hosts of a rack are silent, and more than half.", "rack")
	metricRackHost       = metrics.Gauge("rc_rack_silent_host", "1 for each silent host of a silent rack.", "rack", "host")
	metricRackDevices    = metrics.Gauge("rc_rack_silent_devices", "Devices on the silent hosts of a silent rack.", "rack")
	metricRackController = metrics.Gauge("rc_rack_silent_controller", "1 for each controller in a silent rack.", "rack", "node")
)

func (c *Controller) silentRackMetrics(view *fsm.View, emit metrics.Emit) {
	for _, r := range view.Racks() {
		emit(metricRackSilent, metrics.Bool(r.Silent()), r.Name)
		if !r.Silent() {
			continue
		}
		devices := 0
		for _, host := range r.SilentHosts() {
			emit(metricRackHost, 1, r.Name, host)
			devices += len(slices.DeleteFunc(view.DevicesOn(host), (*model.Device).IsSlot))
		}
		emit(metricRackDevices, float64(devices), r.Name)
		for _, m := range c.node.Members() {
			if model.SameRack(m.Rack, r.Name) {
				emit(metricRackController, 1, r.Name, m.ID)
			}
		}
	}
}
