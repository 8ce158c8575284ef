package web

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/internal/typed"
	"rcd/wire"
)

type newHoldPage struct {
	Request  string // ID, so that a double click takes one device
	Device   string // selected
	Free     []string
	HasParts bool // a GPU of the cluster is divided
}

func (v *visit) newHold() (any, error) {
	v.title = "Hold a device"
	p := newHoldPage{Device: v.r.URL.Query().Get("device"), Request: client.NewRequestID()}
	devices, err := v.Devices(v.ctx)
	for _, d := range devices {
		p.HasParts = p.HasParts || d.PartOf != ""
		if canTake(&d) || d.Device.ID == p.Device {
			p.Free = append(p.Free, d.Device.ID)
		}
	}
	return p, err
}

// anyGPU and withoutGPU are the selectors of rc hold without a device: any GPU, or in a cluster without GPUs
// any device.
const (
	anyGPU     = "vram"
	withoutGPU = "!vram"
)

// submitterOf returns the person for a change of a job. For a token without a name, that is the submitter.
func (v *visit) submitterOf(id string) (string, error) {
	if v.name != "" {
		return v.name, nil
	}
	j, err := v.Job(v.ctx, id)
	if err != nil {
		return "", err
	}
	return j.Submitter, nil
}

// changeJob is an action on a job that then shows the job.
func (v *visit) changeJob(change func(id, submitter string) error) (string, error) {
	id := v.r.PathValue("id")
	submitter, err := v.submitterOf(id)
	if err != nil {
		return "", err
	}
	return pathOf("jobs", id), change(id, submitter)
}

func (v *visit) kill() (string, error) {
	return v.changeJob(func(id, submitter string) error { return v.Kill(v.ctx, id, submitter) })
}

func (v *visit) release() (string, error) {
	return v.changeJob(func(id, submitter string) error {
		_, err := v.Release(v.ctx, id, submitter, false)
		return err
	})
}

// extend adds hours to the time limit of a job.
func (v *visit) extend() (string, error) {
	hours, err := strconv.ParseFloat(v.r.PostFormValue("hours"), 64)
	if err != nil || hours <= 0 || hours > 10_000 {
		return "", badForm("Enter the number of hours, such as 2 or 0.5.")
	}
	return v.changeJob(func(id, submitter string) error {
		j, err := v.Job(v.ctx, id)
		if err != nil {
			return err
		}
		more := time.Duration(hours * float64(time.Hour))
		_, err = v.Extend(v.ctx, id, submitter, time.Duration(j.MaxRuntimeSeconds)*time.Second+more)
		return err
	})
}

func (v *visit) clear() (string, error) {
	id := v.r.PathValue("id")
	return pathOf("devices", id), v.Clear(v.ctx, id)
}

func (v *visit) drain() (string, error) {
	name := v.r.PathValue("name")
	return pathOf("hosts", name), v.Drain(v.ctx, name, client.DrainOptions{By: v.name, Reason: v.r.PostFormValue("reason")})
}

func (v *visit) undrain() (string, error) {
	name := v.r.PathValue("name")
	return pathOf("hosts", name), v.Undrain(v.ctx, name)
}

// hold reserves a device for the person and shows the hold.
func (v *visit) hold() (string, error) {
	hours, err := strconv.ParseFloat(v.r.PostFormValue("hours"), 64)
	if err != nil || hours <= 0 || hours > 10_000 {
		return "", badForm("Enter the number of hours, such as 2 or 0.5.")
	}
	if v.name == "" {
		return "", badForm("Your token has no name, so a hold would have no owner. Ask an administrator for a token with your name.")
	}
	vram, err := typed.Size(cmp.Or(strings.TrimSpace(v.r.PostFormValue("vram")), "0"))
	if err != nil {
		return "", badForm("Enter the GPU memory as a size, such as 10G, or leave it empty for a whole GPU.")
	}
	o := client.SubmitOptions{
		RequestID: v.r.PostFormValue("request"), Kind: "hold", Submitter: v.name, DeviceID: v.r.PostFormValue("device"), Reason: v.r.PostFormValue("reason"),
		MaxRuntime: time.Duration(hours * float64(time.Hour)), VRAMBytes: vram,
	}
	if o.DeviceID == "" {
		o.Selector = anyGPU
	}
	j, err := v.Submit(v.ctx, o)
	if refused, ok := errors.AsType[*client.APIError](err); ok && refused.Code == "no_matching_device" && o.Selector != "" && vram == 0 && !v.hasParts() {
		o.Selector = withoutGPU
		j, err = v.Submit(v.ctx, o)
	}
	if err != nil {
		return "", err
	}
	return pathOf("jobs", j.ID), nil
}

// hasParts reports whether a GPU of the cluster is known to be divided.
func (v *visit) hasParts() bool {
	e, err := v.Explain(v.ctx, client.ExplainOptions{Selector: anyGPU})
	return err == nil && len(e.Parts) > 0
}

func badForm(text string) error {
	return &client.APIError{Status: 400, Code: wire.CodeBadRequest, Message: text}
}
