package web

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"rcd/client"
	"rcd/internal/text/suggest"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

// A double click submits a form twice, and the browser shows the second response. Every action is
// therefore idempotent, and succeeds if the first request has already done its work.

// These are codes of package fsm, which the dashboard does not import.
const (
	codeNotCleared    = "device_not_cleared"
	codeNotExtendable = "not_extendable"
	codeNotReleasable = "not_releasable"
)

// rejectedForm is the error of an action whose form is shown again.
type rejectedForm struct {
	error
	status   int
	template string
	data     any
}

// orAgain returns an action that answers a refusal with its form, which has the input and the message.
func orAgain(do action, template string, form func(*visit, suggest.Message) (any, error)) action {
	return func(v *visit) (string, error) {
		next, err := do(v)
		refused, ok := errors.AsType[*client.APIError](err)
		if !ok || refused.Status == http.StatusUnauthorized || refused.Status/100 != 4 {
			return next, err
		}
		data, formErr := form(v, suggest.Text(messageOf(refused)).With(v.runnable(refused.Steps)...))
		if formErr != nil {
			return "", err
		}
		return "", &rejectedForm{err, refused.Status, template, data}
	}
}

type newHoldPage struct {
	Request string // ID, so that a double click takes one device
	// The input.
	Device, VRAM, Hours, Reason string
	Rejection                   suggest.Message // of that input

	Free     []string
	HasParts bool   // a GPU of the cluster is divided
	Refusal  string // why the page has no form, or ""
}

func (v *visit) newHold() (any, error) { return v.holdForm(suggest.Message{}) }

func (v *visit) holdForm(rejection suggest.Message) (any, error) {
	v.title = "Hold a device"
	p := newHoldPage{
		Request: client.NewRequestID(), Refusal: v.whyNoHold(), Rejection: rejection,
		Device: v.r.FormValue("device"), VRAM: v.r.PostFormValue("vram"), Hours: cmp.Or(v.r.PostFormValue("hours"), "2"), Reason: v.r.PostFormValue("reason"),
	}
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

// jobIs reports whether a job can be read and meets a condition.
func (v *visit) jobIs(id string, condition func(*wire.Job) bool) bool {
	j, err := v.Job(v.ctx, id)
	return err == nil && condition(j)
}

func (v *visit) kill() (string, error) {
	return v.changeJob(func(id, submitter string) error {
		err := v.Kill(v.ctx, id, submitter)
		if errors.Is(err, client.ErrNotCancellable) && v.jobIs(id, v.isStopped) {
			return nil
		}
		return err
	})
}

// isStopped reports whether a job has ended, and no service continues it with another job.
func (v *visit) isStopped(j *wire.Job) bool {
	if !client.Terminal(j) || j.Service == "" {
		return client.Terminal(j)
	}
	s, err := v.Service(v.ctx, j.Service)
	return err == nil && s.Off()
}

func (v *visit) release() (string, error) {
	return v.changeJob(func(id, submitter string) error {
		_, err := v.Release(v.ctx, id, submitter, false)
		if hasCode(err, codeNotReleasable) && v.jobIs(id, client.Terminal) {
			return nil
		}
		return err
	})
}

// extend adds hours to the time limit that the form states, so that a repeated request asks for the same limit.
func (v *visit) extend() (string, error) {
	more, err := v.formHours()
	if err != nil {
		return "", err
	}
	stated, err := strconv.ParseInt(v.r.PostFormValue("limit"), 10, 32)
	if err != nil || stated <= 0 {
		return "", badForm("This form is out of date. Reload the job's page, and try again.")
	}
	limit := time.Duration(stated)*time.Second + more
	hasLimit := func(j *wire.Job) bool { return time.Duration(j.MaxRuntimeSeconds)*time.Second == limit }
	return v.changeJob(func(id, submitter string) error {
		_, err := v.Extend(v.ctx, id, submitter, limit)
		if hasCode(err, codeNotExtendable) && v.jobIs(id, hasLimit) {
			return nil
		}
		return err
	})
}

// extendPage is the form of a job's page that extends its time limit, after a refusal.
type extendPage struct {
	Job       *wire.Job
	Hours     string
	Rejection suggest.Message
}

func (v *visit) extendForm(rejection suggest.Message) (any, error) {
	v.title = "Extend " + v.r.PathValue("id")
	j, err := v.Job(v.ctx, v.r.PathValue("id"))
	return extendPage{Job: j, Hours: v.r.PostFormValue("hours"), Rejection: rejection}, err
}

// formHours returns the hours of a form, in whole seconds.
func (v *visit) formHours() (time.Duration, error) {
	const maxHours = 10_000 // more than a year, and far from an overflow
	hours, err := strconv.ParseFloat(v.r.PostFormValue("hours"), 64)
	if inRange := hours > 0 && hours <= maxHours; err != nil || !inRange { // NaN is not in the range
		return 0, badForm("Enter the number of hours, such as 2 or 0.5.")
	}
	return max(time.Duration(hours*float64(time.Hour)).Round(time.Second), time.Second), nil
}

func (v *visit) clear() (string, error) {
	id := v.r.PathValue("id")
	err := v.Clear(v.ctx, id)
	if hasCode(err, codeNotCleared) && v.isInService(id) {
		err = nil
	}
	return pathOf("devices", id), err
}

// isInService reports whether a device is known to be neither out of service nor suspect.
func (v *visit) isInService(id string) bool {
	d, err := v.Describe(v.ctx, id)
	return err == nil && d.Device.State != model.DeviceUnhealthy.String() && d.Suspect == ""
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
	limit, err := v.formHours()
	if err != nil {
		return "", err
	}
	if why := v.whyNoHold(); why != "" {
		return "", badForm(why)
	}
	vram, err := typed.Size(cmp.Or(strings.TrimSpace(v.r.PostFormValue("vram")), "0"))
	if err != nil {
		return "", badForm("Enter the GPU memory as a size, such as 10G, or leave it empty for a whole GPU.")
	}
	o := client.SubmitOptions{
		RequestID: v.r.PostFormValue("request"), Kind: "hold", Submitter: v.name, DeviceID: v.r.PostFormValue("device"), Reason: v.r.PostFormValue("reason"),
		MaxRuntime: limit, VRAMBytes: vram,
	}
	if o.DeviceID == "" {
		o.Selector = anyGPU
	}
	j, err := v.Submit(v.ctx, o)
	if refused, ok := errors.AsType[*client.APIError](err); ok && refused.Code == "no_matching_device" && o.Selector != "" && vram == 0 && !v.hasParts() {
		o.Selector = withoutGPU
		if o.RequestID != "" {
			o.RequestID += "-other" // with the same ID, a repeated request for any GPU would be refused as a different one
		}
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
