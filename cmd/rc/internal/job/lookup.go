package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// MinPrefix is the minimum length of a prefix of an ID, in characters.
const MinPrefix = 3

// ResolveJob returns the job with an ID that a user has typed.
func (c Cluster) ResolveJob(ctx context.Context, id string) (*wire.JobView, error) {
	if len(id) < MinPrefix {
		return nil, TooShort("job", id)
	}
	if err := NoArray(id); err != nil {
		return nil, err
	}
	return c.Client.JobView(ctx, id)
}

// ResolveDevice returns the ID of the device with this ID, or of the only one that it abbreviates, which it
// reports. Only commands that read use it.
func (c Cluster) ResolveDevice(ctx context.Context, id string) (string, error) {
	if len(id) < MinPrefix {
		return "", TooShort("device", id)
	}
	devices, err := c.devicesLike(ctx, id)
	isOther := func(d wire.DeviceView) bool { return !Abbreviates(id, d.Device.ID) }
	if len(devices) == MaxNamed && devices[0].Device.ID != id && slices.ContainsFunc(devices, isOther) {
		// The devices of node10 come before those of node1.
		devices, _, err = c.Client.SelectDevices(ctx, wire.DeviceQuery{Slots: model.IsSlot(id), Prefix: id}, client.Since{})
	}
	if err != nil {
		return "", err
	}
	if err := checkUndivided(id, devices); err != nil {
		return "", err
	}
	var fit []string
	for _, d := range devices {
		if d.Device.ID == id {
			return id, nil
		}
		if !isOther(d) {
			fit = append(fit, d.Device.ID)
		}
	}
	switch len(fit) {
	case 0:
		return "", c.unknownDevice(ctx, id)
	case 1:
		c.emit(Matched{What: "device", ID: fit[0], Prefix: id})
		return fit[0], nil
	}
	return "", &failure.Usage{Text: fmt.Sprintf("%q matches several devices (%s); use a longer prefix", id, strings.Join(fit[:min(len(fit), MaxNamed)], ", "))}
}

// checkUndivided returns an error if id names a divided GPU, which is not a device itself.
func checkUndivided(id string, devices []wire.DeviceView) error {
	part := slices.IndexFunc(devices, func(d wire.DeviceView) bool { return d.PartOf == id })
	if part < 0 || slices.ContainsFunc(devices, func(d wire.DeviceView) bool { return d.Device.ID == id }) {
		return nil
	}
	return failure.NotFound(wire.DividedText(id, devices[part].Device.ID))
}

// Abbreviates reports whether a word is a prefix of the ID of a device that does not end inside a number.
// Otherwise box:gpu1 would stand for box:gpu10 once it is retired.
func Abbreviates(word, id string) bool {
	const digits = "0123456789"
	rest, isPrefix := strings.CutPrefix(id, word)
	splitsNumber := strings.TrimRight(word, digits) != word && strings.TrimLeft(rest, digits) != rest
	return isPrefix && !splitsNumber
}

// devicesLike returns the first devices whose IDs start with id, or slots for the ID of a slot. One with exactly
// that ID is the first.
func (c Cluster) devicesLike(ctx context.Context, id string) ([]wire.DeviceView, error) {
	devices, _, err := c.Client.SelectDevices(ctx, wire.DeviceQuery{Slots: model.IsSlot(id), Prefix: id, Limit: MaxNamed}, client.Since{})
	return devices, err
}

// unknownDevice is noSuchDevice among all devices.
func (c Cluster) unknownDevice(ctx context.Context, id string) error {
	devices, err := c.Client.Devices(ctx)
	if err != nil {
		return err
	}
	return noSuchDevice(id, devices)
}

// MatchingDevices returns the devices or slots that match a selector, after a change as described by since.
// They include parts of GPUs, unless the selector has a condition on vram, which means a whole GPU.
func (c Cluster) MatchingDevices(ctx context.Context, text string, slots bool, since client.Since) ([]wire.DeviceView, uint64, error) {
	// Explain cannot wait for a change.
	_, index, err := c.Client.SelectDevices(ctx, wire.DeviceQuery{Slots: slots, Limit: 1}, since)
	if err != nil {
		return nil, 0, err
	}
	e, err := c.Client.Explain(ctx, client.ExplainOptions{Selector: text, NoGPU: slots})
	if err != nil {
		return nil, index, err
	}
	if !selectsMemory(text) {
		e.Matching = append(e.Matching, e.Parts...)
	}
	if len(e.Matching) == 0 {
		return nil, index, nil
	}
	q := wire.DeviceQuery{Slots: slots}
	if len(e.Matching) <= wire.MaxRowIDs && len(strings.Join(e.Matching, ",")) <= maxIDBytes {
		q.IDs = e.Matching
	}
	devices, _, err := c.Client.SelectDevices(ctx, q, client.Since{})
	slices.Sort(e.Matching)
	return slices.DeleteFunc(devices, func(d wire.DeviceView) bool {
		_, matches := slices.BinarySearch(e.Matching, d.Device.ID)
		return !matches
	}), index, err
}

// maxIDBytes limits the IDs in a URL. With escapes, it stays below the 8 KiB that proxies accept.
const maxIDBytes = 2500

// deviceNamed returns the device with this ID.
func (c Cluster) deviceNamed(ctx context.Context, id string) (wire.DeviceView, error) {
	devices, err := c.devicesLike(ctx, id)
	if err != nil {
		return wire.DeviceView{}, err
	}
	at := slices.IndexFunc(devices, func(d wire.DeviceView) bool { return d.Device.ID == id })
	if at < 0 {
		return wire.DeviceView{}, c.unknownDevice(ctx, id)
	}
	return devices[at], nil
}

// noSuchDevice returns the error for an unknown device, with the nearest name.
func noSuchDevice(id string, devices []wire.DeviceView) error {
	if err := checkUndivided(id, devices); err != nil {
		return err
	}
	var names []string
	for _, d := range devices {
		names = append(names, d.Device.ID)
	}
	if advice := describe.RangeAdvice(id); advice != "" {
		return failure.NotFound(fmt.Sprintf("no such device %q; %s", id, advice), steps.ListDevices)
	}
	if model.IsSlot(id) {
		return failure.NotFound(fmt.Sprintf("no such slot %q", id), suggest.RC("List the slots", "devices", "--slots"))
	}
	return failure.NotFound(fmt.Sprintf("no such device %q%s", id, human.NearestOf(id, names)), steps.ListDevices)
}

// MaxNamed is how many matching IDs a message contains.
const MaxNamed = 5

// TooShort returns the error for a prefix below MinPrefix; what is "job" or "device".
func TooShort(what, id string) error {
	return &failure.Usage{Text: fmt.Sprintf("%q is too short for a %s ID; use at least %d characters", id, what, MinPrefix)}
}

// usedTimeout limits the wait for the host of a running job. Hosts wait a second for the driver.
const usedTimeout = 3 * time.Second

// usedByJob returns what a job has used, or nil. A description is useful without it, so
// errors are ignored.
func usedByJob(ctx context.Context, c *client.Client, job *wire.Job) *wire.Used {
	ctx, cancel := context.WithTimeout(ctx, usedTimeout)
	defer cancel()
	used, _ := c.Used(ctx, job)
	return used
}

// jobsInside lists the jobs of a hold. more is the number of ended ones that it omits.
func jobsInside(ctx context.Context, c *client.Client, hold *wire.Job) (inside []wire.Job, more int, err error) {
	ended := 0
	take := func(job *wire.Job) bool {
		if client.Terminal(job) && job.IsTransfer() {
			return true
		}
		if client.Terminal(job) {
			ended++
		}
		if !client.Terminal(job) || ended <= describe.MaxInside {
			inside = append(inside, *job)
		}
		return true
	}
	err = c.EachJob(ctx, client.JobsOptions{Hold: hold.ID, Limit: pageSize}, take)
	return inside, max(ended-describe.MaxInside, 0), err
}

// pageSize is the maximum number of jobs in a response.
const pageSize = 200

// DescribeJob returns the details of a job, given as for ResolveJob. With used, it asks its host what
// it has used, how large its results are, and after a failure for its last line.
func (c Cluster) DescribeJob(ctx context.Context, id string, used bool) (*describe.JobDescription, error) {
	view, err := c.ResolveJob(ctx, id)
	if err != nil {
		return nil, err
	}
	d := &describe.JobDescription{JobView: *view}
	if used && client.MayFetch(view) {
		d.Fetch = FetchOf(ctx, c.Client, d.Job.ID)
	}
	if used {
		d.LastOutput = c.LastOutput(ctx, view)
		d.Job.Used = usedByJob(ctx, c.Client, &d.Job)
		ctx, cancel := context.WithTimeout(ctx, usedTimeout)
		defer cancel()
		_ = c.Client.AddResultsSize(ctx, &d.Job) // as in usedByJob
	}
	if d.Job.Kind == describe.KindHold && d.Job.Lease != "" {
		if d.Inside, d.MoreInside, err = jobsInside(ctx, c.Client, &d.Job); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// DescribeDevice returns the details of a device, given as for ResolveDevice.
func (c Cluster) DescribeDevice(ctx context.Context, id string) (*wire.Describe, error) {
	id, err := c.ResolveDevice(ctx, id)
	if err != nil {
		return nil, err
	}
	return c.Client.Describe(ctx, id)
}

// SubmittedAs returns the job that the user originally submitted. For a rank of a multi-node job,
// that is rank 0. For a hold that keeps the devices of a failed job, it is the failed job, if that
// is still in the history.
func (c Cluster) SubmittedAs(ctx context.Context, id string) (*wire.Job, error) {
	view, err := c.Client.JobView(ctx, id)
	switch {
	case err != nil:
		return nil, err
	case view.Job.HeldAfter != "":
		if failed, err := c.Client.Job(ctx, view.Job.HeldAfter); !errors.Is(err, client.ErrNotFound) { // it may have left the history
			return failed, err
		}
	case len(view.Ranks) > 0:
		return &view.Ranks[0], nil
	}
	return &view.Job, nil
}
