package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"time"

	"rcd/wire"
)

// ServiceOptions are what a service has besides the options of its job.
type ServiceOptions struct {
	// Ready is a path that must return 2xx before the program gets requests; "": its port must be open.
	Ready string
	// YieldAfter is the time without a request after which the service sleeps for a queued job, in whole
	// seconds (rounded up); 0: never.
	YieldAfter time.Duration
	// Share are the names of the tokens that can call it besides the owner, or only "all".
	Share []string
}

// SetService creates a service, or replaces the job of one that the caller owns, and starts it. It does not wait
// until the service is ready. The host replaces {port} in o.Command and o.Env, and sets PORT. Retries and errors
// are those of Submit.
func (c *Client) SetService(ctx context.Context, name string, o SubmitOptions, s ServiceOptions) (*wire.Service, error) {
	o.Submitter = cmp.Or(o.Submitter, c.submitter)
	if err := cmp.Or(o.check(), SubmitOptions{Command: slices.Concat([]string{name, s.Ready}, s.Share)}.check()); err != nil {
		return nil, err
	}
	in := wire.ServiceRequest{Job: o.request(), Ready: s.Ready, YieldAfterSeconds: seconds(s.YieldAfter), Share: s.Share}
	service, _, err := fetch[wire.Service](ctx, c, &call{
		method: http.MethodPut, path: servicePath(name, ""), in: in, headers: o.headers,
		requestID: cmp.Or(o.RequestID, NewRequestID()), retryTimeout: c.longRetryTimeout,
	})
	return service, serviceError(err)
}

// Services lists the services of all users, sorted by name.
func (c *Client) Services(ctx context.Context) ([]wire.Service, error) {
	list, _, err := c.ServicesSince(ctx, Since{})
	return list, err
}

// ServicesSince is Services that waits, as DevicesSince does.
func (c *Client) ServicesSince(ctx context.Context, s Since) ([]wire.Service, uint64, error) {
	list, index, err := fetch[wire.ServiceList](ctx, c, s.read("/v1/services", url.Values{}, c.retryTimeout))
	if err != nil {
		return nil, 0, serviceError(err)
	}
	return list.Services, index, nil
}

// Service returns the service with this name, or ErrNotFound.
func (c *Client) Service(ctx context.Context, name string) (*wire.Service, error) {
	service, _, err := c.ServiceSince(ctx, name, Since{})
	return service, err
}

// ServiceSince is Service that waits, as DevicesSince does.
func (c *Client) ServiceSince(ctx context.Context, name string, s Since) (*wire.Service, uint64, error) {
	service, index, err := fetch[wire.Service](ctx, c, s.read(servicePath(name, ""), url.Values{}, c.retryTimeout))
	return service, index, serviceError(err)
}

// StartService starts a service that is stopped, has failed or sleeps. Only its owner can do this. It does not
// wait until the service is ready. submitter is "" for that of the client.
func (c *Client) StartService(ctx context.Context, name, submitter string) (*wire.Service, error) {
	return c.changeService(ctx, http.MethodPost, servicePath(name, "/start"), submitter)
}

// ServiceChanges are the options of ServiceOptions that need no restart. One that is nil stays as it is.
type ServiceChanges struct {
	Share      *[]string // replaces all names
	YieldAfter *time.Duration
	Submitter  string // "" for that of the client
}

// ChangeService changes options of a service while its job continues. Only its owner can do this.
func (c *Client) ChangeService(ctx context.Context, name string, o ServiceChanges) (*wire.Service, error) {
	in := wire.ServiceChangeRequest{ServiceChange: wire.ServiceChange{Submitter: cmp.Or(o.Submitter, c.submitter)}}
	if o.Share != nil {
		in.Share = new(append([]string{}, *o.Share...)) // null would change nothing
	}
	if o.YieldAfter != nil {
		in.YieldAfterSeconds = new(seconds(*o.YieldAfter))
	}
	service, err := change[wire.Service](ctx, c, http.MethodPost, servicePath(name, "/change"), in)
	if old, ok := errors.AsType[*APIError](err); ok && old.Code == codeUnknownRoute {
		old.Message = "a controller has an older version of rcd, which cannot change a service; upgrade all controllers, or use rc service set"
	}
	return service, err
}

// StopService stops a service until its owner starts it. It does not wait for the end of its job. Only the
// owner and an admin can do this.
func (c *Client) StopService(ctx context.Context, name, submitter string) (*wire.Service, error) {
	return c.StopServiceWith(ctx, name, KillOptions{Submitter: submitter})
}

// StopServiceWith is StopService with options.
func (c *Client) StopServiceWith(ctx context.Context, name string, o KillOptions) (*wire.Service, error) {
	in := wire.ServiceStopRequest{ServiceChange: wire.ServiceChange{Submitter: cmp.Or(o.Submitter, c.submitter)}, Reason: o.Reason}
	service, err := change[wire.Service](ctx, c, http.MethodPost, servicePath(name, "/stop"), in)
	return service, serviceError(err)
}

// RemoveService is StopService that also deletes the service, with its files and secrets.
func (c *Client) RemoveService(ctx context.Context, name, submitter string) error {
	return serviceError(c.change(ctx, http.MethodDelete, servicePath(name, ""), wire.ServiceChange{Submitter: cmp.Or(submitter, c.submitter)}))
}

func (c *Client) changeService(ctx context.Context, method, path, submitter string) (*wire.Service, error) {
	service, err := change[wire.Service](ctx, c, method, path, wire.ServiceChange{Submitter: cmp.Or(submitter, c.submitter)})
	return service, serviceError(err)
}

// servicePath returns the path of a service in the API, followed by rest, such as "/stop".
func servicePath(name, rest string) string { return "/v1/services/" + url.PathEscape(name) + rest }

// serviceError explains the response of a controller that has no routes for services.
func serviceError(err error) error {
	if old, ok := errors.AsType[*APIError](err); ok && old.Code == codeUnknownRoute {
		old.Message = "a controller has an older version of rcd, which has no services; upgrade all controllers"
	}
	return err
}
