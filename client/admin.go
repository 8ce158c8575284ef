package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"rcd/wire"
)

// Fault puts a device in quarantine until an admin clears it; for agents and admins. A job on the
// device continues.
func (c *Client) Fault(ctx context.Context, deviceID, reason string) error {
	return c.change(ctx, http.MethodPost, devicePath(deviceID, "/fault"), wire.FaultRequest{Reason: reason})
}

// Retire removes a device without a lease from the cluster; for admins. Jobs that wait for it end.
// The result describes how the device could return.
func (c *Client) Retire(ctx context.Context, deviceID string) (*wire.Retired, error) {
	return change[wire.Retired](ctx, c, http.MethodDelete, devicePath(deviceID, ""), nil)
}

// RetireHost removes a dead host and its devices from the cluster; for admins.
func (c *Client) RetireHost(ctx context.Context, host string) (*wire.Retired, error) {
	return change[wire.Retired](ctx, c, http.MethodDelete, "/v1/hosts/"+url.PathEscape(host), nil)
}

// DrainOptions are the options of Drain. If the host is already drained, zero values change
// nothing.
type DrainOptions struct {
	By, Reason string         // shown to users
	Deadline   *time.Duration // time limit for the running jobs, in whole seconds (rounded up); 0: stop them now
}

// Drain stops starting jobs on a host; for admins. DrainPlan reports which running jobs it stops.
func (c *Client) Drain(ctx context.Context, host string, o DrainOptions) error {
	return c.drain(ctx, "/v1/hosts/"+url.PathEscape(host), o)
}

// DrainPlan returns what the drain of a host does to its jobs, or what a new drain would do.
func (c *Client) DrainPlan(ctx context.Context, host string) (*wire.DrainPlan, error) {
	return get[wire.DrainPlan](ctx, c, "/v1/hosts/"+url.PathEscape(host)+"/drain")
}

// DrainRack is Drain for all hosts that are in a rack now. It drains all of them or none.
func (c *Client) DrainRack(ctx context.Context, rack string, o DrainOptions) error {
	return c.drain(ctx, "/v1/racks/"+url.PathEscape(rack), o)
}

func (c *Client) drain(ctx context.Context, path string, o DrainOptions) error {
	body := wire.DrainRequest{Submitter: o.By, Reason: o.Reason}
	if o.Deadline != nil {
		s := seconds(*o.Deadline)
		body.DeadlineSeconds = &s
	}
	return c.change(ctx, http.MethodPost, path+"/drain", body)
}

// Undrain resumes starting jobs on a host; for admins.
func (c *Client) Undrain(ctx context.Context, host string) error {
	return c.change(ctx, http.MethodPost, "/v1/hosts/"+url.PathEscape(host)+"/undrain", nil)
}

// UndrainRack is Undrain for all hosts of a rack, also those that were drained one by one.
func (c *Client) UndrainRack(ctx context.Context, rack string) error {
	return c.change(ctx, http.MethodPost, "/v1/racks/"+url.PathEscape(rack)+"/undrain", nil)
}

// Extend increases the time limit of a job to maxRuntime, in whole seconds (rounded up). With 0, it
// keeps the limit and only starts the time for which its GPUs may be idle again. Only the submitter
// of the job and an admin can do this.
func (c *Client) Extend(ctx context.Context, id, submitter string, maxRuntime time.Duration) (*wire.Job, error) {
	body := wire.ExtendRequest{Submitter: cmp.Or(submitter, c.submitter), MaxRuntimeSeconds: seconds(maxRuntime)}
	return change[wire.Job](ctx, c, http.MethodPost, jobPath(id, "/extend"), body)
}

// FilesReady reports that the files of a job are complete on its host, so that it starts.
func (c *Client) FilesReady(ctx context.Context, id, submitter string) (*wire.Job, error) {
	return change[wire.Job](ctx, c, http.MethodPost, jobPath(id, "/files"), wire.FilesRequest{Submitter: cmp.Or(submitter, c.submitter)})
}

// Release ends the lease of a job early, as Kill does. With force, for admins, it ends the lease
// although the host is unreachable; the device stays in quarantine.
func (c *Client) Release(ctx context.Context, id, submitter string, force bool) (*wire.Job, error) {
	body := wire.ReleaseRequest{Submitter: cmp.Or(submitter, c.submitter), Force: force}
	return change[wire.Job](ctx, c, http.MethodPost, jobPath(id, "/release"), body)
}

// Settings returns the replicated settings and their defaults.
func (c *Client) Settings(ctx context.Context) (*wire.Settings, error) {
	return get[wire.Settings](ctx, c, "/v1/settings")
}

// SetSettings changes settings, all or none, and returns all settings; for admins. Values are
// integers or booleans.
func (c *Client) SetSettings(ctx context.Context, settings map[string]any) (*wire.Settings, error) {
	return change[wire.Settings](ctx, c, http.MethodPatch, "/v1/settings", settings)
}

// Quotas returns the quotas, and the users without one of their own that have devices now.
func (c *Client) Quotas(ctx context.Context) ([]wire.Quota, error) {
	list, err := get[[]wire.Quota](ctx, c, "/v1/quotas")
	if err != nil {
		return nil, err
	}
	return *list, nil
}

// SetQuota sets the soft quota of a user, or removes it if devices is nil; for admins. The hard limit stays.
func (c *Client) SetQuota(ctx context.Context, user string, devices *int64) error {
	return c.change(ctx, http.MethodPost, "/v1/quotas", wire.QuotaRequest{User: user, Devices: devices})
}

// ChangeQuota sets or removes the soft quota of a user, the hard limit, or both; for admins.
func (c *Client) ChangeQuota(ctx context.Context, in wire.QuotaChange) error {
	if in.Max == nil && !in.UnsetMax {
		if in.Devices == nil && !in.UnsetDevices || in.Devices != nil && in.UnsetDevices {
			return &APIError{Status: http.StatusBadRequest, Code: wire.CodeBadRequest, Message: "set or remove the soft quota, the hard limit, or both"}
		}
		return c.SetQuota(ctx, in.User, in.Devices)
	}
	return c.change(ctx, http.MethodPost, "/v1/quotas", in)
}

// Usage returns the usage of each user, or with by = "host" of each host, since a time in RFC 3339 or
// within a duration, such as 7d. Empty parameters mean the defaults of the controller. With daily, it
// includes the device time of each day.
func (c *Client) Usage(ctx context.Context, by, since string, daily bool) (*wire.Usage, error) {
	return get[wire.Usage](ctx, c, "/v1/usage?"+url.Values{"by": {by}, "since": {since}, "daily": {strconv.FormatBool(daily)}}.Encode())
}

// UsageBetween is Usage for the days that begin before until, which has the form of since. An empty
// until means no end.
func (c *Client) UsageBetween(ctx context.Context, by, since, until string, daily bool) (*wire.Usage, error) {
	if until == "" {
		return c.Usage(ctx, by, since, daily)
	}
	query := url.Values{"by": {by}, "since": {since}, "until": {until}, "daily": {strconv.FormatBool(daily)}}
	return get[wire.Usage](ctx, c, "/v1/usage?"+query.Encode())
}

// Members returns the feature level of the cluster and the version of each controller, as any
// controller knows them. It needs no leader.
func (c *Client) Members(ctx context.Context) (*wire.Members, error) {
	members, _, err := fetch[wire.Members](ctx, c, &call{method: http.MethodGet, path: "/v1/members?stale=true", retryTimeout: c.retryTimeout, preferLed: true})
	return members, err
}
