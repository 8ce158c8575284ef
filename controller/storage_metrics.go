package controller

import (
	"rcd/internal/metrics"
	"rcd/relay/session"
	"rcd/wire"
)

// Metrics about the hosts' disks, which only the leader exports. Unknown values are omitted.
var (
	metricDiskSize = metrics.Gauge("rc_disk_size_bytes", "Size of a disk that jobs write to. A network share has one series, without a host.", "host", "disk")
	metricDiskFree = metrics.Gauge("rc_disk_free_bytes", "Free space on a disk that jobs write to.", "host", "disk")
	metricDiskLow  = metrics.Gauge("rc_disk_low", "1 if a disk that jobs write to is nearly full, or full.", "host", "disk")
	metricUserData = metrics.Gauge("rc_storage_used_bytes", "Measured space that a user's volumes, results or environments take on all hosts.", "user", "kind")
)

func storageMetrics(contacts []session.Contact, emit metrics.Emit) {
	var totals wire.StorageTotals
	emitted := map[[2]string]bool{}
	for _, h := range contacts {
		if !h.Attached {
			continue
		}
		for _, d := range reportedDisks(h) {
			totals.Add(d)
			labels := [2]string{h.Host, d.Mount}
			if d.Share != "" {
				labels = [2]string{"", d.Share}
			}
			if d.Space == nil || emitted[labels] {
				continue
			}
			emitted[labels] = true
			emit(metricDiskSize, float64(d.Space.Bytes), labels[:]...)
			emit(metricDiskFree, float64(d.Space.FreeBytes), labels[:]...)
			emit(metricDiskLow, metrics.Bool(d.Space.Low), labels[:]...)
		}
	}
	for _, u := range totals.Users() {
		emit(metricUserData, float64(u.VolumeBytes), u.User, wire.HoldsVolumes)
		emit(metricUserData, float64(u.ResultBytes), u.User, wire.HoldsResults)
		emit(metricUserData, float64(u.EnvironmentBytes), u.User, wire.HoldsEnvironments)
	}
}
