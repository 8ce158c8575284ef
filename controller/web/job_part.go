package web

import (
	"slices"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

// sharedGPU describes the GPU of which a job has a part.
type sharedGPU struct {
	ID        string
	Limit     string            // of the part's memory, or "" if it is not known
	Neighbors []wire.DeviceView // the other parts that have a job now
}

// sharedGPUOf returns nil if a job has no part of a GPU, or if the part cannot be read.
func (v *visit) sharedGPUOf(j *wire.Job) *sharedGPU {
	own := deviceIDs(j)
	if len(own) == 0 || !slices.ContainsFunc(j.Cards, func(c wire.Card) bool { return c.Part }) {
		return nil
	}
	id, _ := model.GPUOf(own[0])
	devices, _, err := v.SelectDevices(v.ctx, wire.DeviceQuery{Prefix: id}, client.Since{})
	if err != nil {
		return nil
	}
	gpu := &sharedGPU{ID: id}
	for _, d := range devices {
		if d.Device.ID == own[0] {
			gpu.Limit = hardwareOf(&d.Device).Memory
		} else if d.PartOf == id && d.JobID != "" {
			gpu.Neighbors = append(gpu.Neighbors, d)
		}
	}
	return gpu
}
