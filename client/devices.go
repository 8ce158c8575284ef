package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"rcd/wire"
)

// Devices returns all devices, ordered by ID.
func (c *Client) Devices(ctx context.Context) ([]wire.DeviceView, error) {
	devices, _, err := c.DevicesSince(ctx, Since{})
	return devices, err
}

// Slots returns the slots in which jobs without a GPU run, ordered by ID. Devices omits them.
func (c *Client) Slots(ctx context.Context) ([]wire.DeviceView, error) {
	slots, _, err := c.SlotsSince(ctx, Since{})
	return slots, err
}

// SlotsSince is Slots that waits, as DevicesSince does.
func (c *Client) SlotsSince(ctx context.Context, s Since) ([]wire.DeviceView, uint64, error) {
	return c.SelectDevices(ctx, wire.DeviceQuery{Slots: true}, s)
}

// SelectDevices is DevicesSince for the devices or slots that match a query.
func (c *Client) SelectDevices(ctx context.Context, q wire.DeviceQuery, s Since) ([]wire.DeviceView, uint64, error) {
	params := url.Values{}
	for name, value := range map[string]string{"prefix": q.Prefix, "ids": strings.Join(q.IDs, ","), "use": string(q.Use)} {
		if value != "" {
			params.Set(name, value)
		}
	}
	if q.Slots {
		params.Set("slots", "true")
	}
	if q.Limit != 0 {
		params.Set("limit", strconv.Itoa(q.Limit))
	}
	devices, index, err := fetch[[]wire.DeviceView](ctx, c, s.read("/v1/devices", params, c.retryTimeout))
	if err != nil {
		return nil, 0, err
	}
	return *devices, index, nil
}

// Hosts returns the device hosts, ordered by name.
func (c *Client) Hosts(ctx context.Context) ([]wire.Host, error) {
	hosts, _, err := c.HostsSince(ctx, Since{})
	return hosts, err
}

// State returns the devices, the jobs that have a device, and the whole queue in scheduling order.
func (c *Client) State(ctx context.Context) (*wire.State, error) {
	state, _, err := c.StateSince(ctx, Since{})
	return state, err
}

// ExplainOptions describe a job that is not submitted, by its selector and runtime (zero: no limit
// given), or a queued job by its ID.
type ExplainOptions struct {
	Selector   string
	MaxRuntime time.Duration
	// Count is the number of devices on each host, and Hosts that of hosts; 0: one.
	Count, Hosts int
	// NoGPU, MemoryBytes, CPUs and VRAMBytes are as in SubmitOptions.
	NoGPU       bool
	MemoryBytes int64
	CPUs        int
	VRAMBytes   int64
	// Submitter and Priority decide about the place in the queue.
	Submitter string
	Priority  int
	JobID     string
	// After and AfterAny are as in SubmitOptions, with commas between the IDs.
	After, AfterAny string
	Preemptible     bool
	Secrets         bool // the job has some
	Setup           bool // the job has one
	// Advice requests wire.Explain.Advice. It has no time limit below MinRuntime, and with NeverPreemptible not
	// that option.
	Advice, NeverPreemptible bool
	MinRuntime               time.Duration
}

// Explain returns which devices match a job and when it is expected to start.
func (c *Client) Explain(ctx context.Context, o ExplainOptions) (*wire.Explain, error) {
	q := url.Values{}
	if o.Selector != "" {
		q.Set("selector", o.Selector)
	}
	for name, ids := range map[string]string{"after": o.After, "after_any": o.AfterAny} {
		if ids != "" {
			q.Set(name, ids)
		}
	}
	if o.JobID != "" {
		q.Set("job", o.JobID)
	}
	if o.MaxRuntime != 0 {
		q.Set("max_runtime_seconds", strconv.FormatInt(seconds(o.MaxRuntime), 10))
	}
	if o.Submitter != "" {
		q.Set("submitter", o.Submitter)
	}
	for name, set := range map[string]bool{"no_gpu": o.NoGPU, "preemptible": o.Preemptible, "secrets": o.Secrets, "setup": o.Setup, "advice": o.Advice, "never_preemptible": o.NeverPreemptible} {
		if set {
			q.Set(name, "true")
		}
	}
	if o.MinRuntime != 0 {
		q.Set("min_runtime_seconds", strconv.FormatInt(seconds(o.MinRuntime), 10))
	}
	if o.VRAMBytes != 0 {
		q.Set("vram_bytes", strconv.FormatInt(o.VRAMBytes, 10))
	}
	if o.MemoryBytes != 0 {
		q.Set("memory_bytes", strconv.FormatInt(o.MemoryBytes, 10))
	}
	for name, n := range map[string]int{"cpus": o.CPUs, "count": o.Count, "hosts": o.Hosts, "priority": o.Priority} {
		if n != 0 {
			q.Set(name, strconv.Itoa(n))
		}
	}
	return get[wire.Explain](ctx, c, "/v1/explain?"+q.Encode())
}

// Describe returns the details of one device.
func (c *Client) Describe(ctx context.Context, deviceID string) (*wire.Describe, error) {
	d, _, err := c.DescribeSince(ctx, deviceID, Since{})
	return d, err
}

// DescribeSince is Describe that waits, as DevicesSince does.
func (c *Client) DescribeSince(ctx context.Context, deviceID string, s Since) (*wire.Describe, uint64, error) {
	return fetch[wire.Describe](ctx, c, s.read(devicePath(deviceID, "/describe"), url.Values{}, c.retryTimeout))
}

// Clear ends the quarantine of a device; for admins. It returns an error if the device is not in
// quarantine or still has a lease.
func (c *Client) Clear(ctx context.Context, deviceID string) error {
	return c.change(ctx, http.MethodPost, devicePath(deviceID, "/clear"), nil)
}

func devicePath(id, rest string) string { return "/v1/devices/" + url.PathEscape(id) + rest }

// CA returns the certificate authority of the cluster.
func (c *Client) CA(ctx context.Context) (*wire.CA, error) { return get[wire.CA](ctx, c, "/v1/ca") }

// RotateCA replaces the certificate authority of the cluster and returns the new one; for admins.
func (c *Client) RotateCA(ctx context.Context) (*wire.CA, error) {
	// Each attempt would replace it again, so a slow response must not cause another one.
	ca, _, err := fetch[wire.CA](ctx, c, &call{method: http.MethodPost, path: "/v1/ca/rotate", requestID: NewRequestID(), retryTimeout: c.retryTimeout, waits: answerTimeout})
	return ca, err
}

// RotateCATo is RotateCA with a given cluster key, which has at least 32 characters. The cluster rejects
// a key that it has replaced. With its present key, the CA stays the same.
func (c *Client) RotateCATo(ctx context.Context, key string) (*wire.CA, error) {
	ca, _, err := fetch[wire.CA](ctx, c, &call{
		method: http.MethodPut, path: "/v1/ca", in: wire.CARequest{Secret: key},
		requestID: NewRequestID(), retryTimeout: c.retryTimeout, waits: answerTimeout,
	})
	return ca, err
}

// Whoami returns the role and the name of the client's token.
func (c *Client) Whoami(ctx context.Context) (*wire.Whoami, error) {
	return get[wire.Whoami](ctx, c, "/v1/whoami")
}

// Timeline returns what each device has done for a time such as 12h, does, and is expected to do in the
// next hours. of is a device or a host; "" selects all devices.
func (c *Client) Timeline(ctx context.Context, back, of string) (*wire.Timeline, error) {
	return get[wire.Timeline](ctx, c, "/v1/timeline?"+url.Values{"back": {back}, "of": {of}}.Encode())
}

// Queue returns the first queued jobs in scheduling order, up to 200, and why they wait.
func (c *Client) Queue(ctx context.Context, limit int) (*wire.Queue, error) {
	return get[wire.Queue](ctx, c, "/v1/queue?limit="+strconv.Itoa(limit))
}
