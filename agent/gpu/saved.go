package gpu

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"rcd/agent/probe"
	"rcd/agent/record"
	"rcd/internal/clock"
)

// This file keeps what Health knows about jobs for the next agent.

const (
	savedFile = "gpu-jobs.cbor"
	kindSaved = 21
	// saveEvery is how much of the utilisation is lost if the agent dies. Other changes are written at once.
	saveEvery = 30 * time.Second
)

// saved is the content of savedFile.
type saved struct {
	Boot   string           `cbor:"1,keyasint"`
	Leases map[string]lease `cbor:"2,keyasint"` // by device
	Meters []meter          `cbor:"3,keyasint"`
	Errors []savedError     `cbor:"4,keyasint"`
}

// savedError is a jobError with its job and device.
type savedError struct {
	Job    Job    `cbor:"1,keyasint"`
	Device string `cbor:"2,keyasint"`
	XID    uint64 `cbor:"3,keyasint"`
	Detail string `cbor:"4,keyasint"`
	Times  int    `cbor:"5,keyasint"`
	Beside string `cbor:"6,keyasint"`
}

// Restore reads what an earlier agent has known, and makes Run keep it on disk. boot is the boot ID of
// the host. It must be called before all other methods.
func (h *Health) Restore(boot string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.boot, h.file = boot, filepath.Join(h.devices.DataDir, savedFile)
	var stored saved
	if err := record.Read(h.file, kindSaved, &stored); err != nil {
		if !errors.Is(err, os.ErrNotExist) {
			h.devices.Log.Warn("the state of the GPUs before their jobs is lost; memory that these jobs leave is not detected", "err", err)
		}
		return
	}
	for device, l := range stored.Leases {
		if stored.Boot == boot { // a reboot leaves nothing on a GPU
			h.on(device).lease = &l
		}
	}
	for _, m := range stored.Meters {
		h.meters[m.Job] = &m
	}
	for _, e := range stored.Errors {
		t, xid := h.on(e.Device), gone
		if e.XID != gone.Number {
			xid = probe.LookUp(e.XID, h.xids())
		}
		t.errors[e.Job] = append(t.errors[e.Job], jobError{xid: xid, detail: e.Detail, times: e.Times, beside: e.Beside})
	}
}

// saveSoon makes Run write the file. The caller holds mu.
func (h *Health) saveSoon() {
	h.unsaved = true
	select {
	case h.changed <- struct{}{}:
	default:
	}
}

// keepSaved writes the file after each saveSoon, at most once per sampleEvery, and when ctx ends.
func (h *Health) keepSaved(ctx context.Context) {
	defer h.save()
	for {
		select {
		case <-h.changed:
			h.save()
		case <-ctx.Done():
			return
		}
		if clock.Sleep(ctx, sampleEvery) != nil {
			return
		}
	}
}

// save writes the file if something has changed.
func (h *Health) save() {
	h.saving.Lock()
	defer h.saving.Unlock()
	h.mu.Lock()
	file, needed, now := h.file, h.unsaved, h.snapshot()
	h.unsaved, h.saved = false, time.Now()
	h.mu.Unlock()
	if file == "" || !needed {
		return
	}
	err := record.Write(file, kindSaved, now)
	if err != nil {
		if !h.saveFails {
			h.devices.Log.Warn("failed to store the use of the GPUs; it is lost if the agent restarts", "err", err)
		}
		h.mu.Lock()
		h.saveSoon()
		h.mu.Unlock()
	}
	h.saveFails = err != nil
}

// snapshot returns the content of the file. The caller holds mu.
func (h *Health) snapshot() saved {
	all := saved{Boot: h.boot, Leases: map[string]lease{}}
	for _, s := range h.gpus {
		for _, t := range s.tenancies {
			if t.lease != nil {
				all.Leases[t.name] = *t.lease
			}
			for job, list := range t.errors {
				for _, e := range list {
					all.Errors = append(all.Errors, savedError{Job: job, Device: t.name, XID: e.xid.Number, Detail: e.detail, Times: e.times, Beside: e.beside})
				}
			}
		}
	}
	for _, m := range h.meters {
		all.Meters = append(all.Meters, *m)
	}
	return all
}
