package session

import (
	"context"
	"net"

	"rcd/model"
)

// ServiceHandler is an optional Handler interface for hosts that run services. The handler only
// accepts requests and opens connections to a service's program. Link forwards the data, and keeps
// idle connections to the program open for up to a second.
type ServiceHandler interface {
	// AdmitRequest decides whether to accept one request for the service that job runs. While the
	// service is loading, it may block until ctx ends, which takes at most a second. After an
	// error, the program receives no part of the request, and the leader retries with this job or
	// its replacement. The service's caller sees the error only if those retries time out.
	//
	// probe is true for a readiness check (model.Serves.Ready) or a metrics request, neither of
	// which counts as use of the service. AdmitRequest is called concurrently for every request, so
	// it must be cheap.
	AdmitRequest(ctx context.Context, job model.JobRef, probe bool) (AdmittedRequest, error)
}

// AdmittedRequest is a service request that the host has accepted and that is still in progress.
// Its methods may be called concurrently.
type AdmittedRequest interface {
	// Dial opens a connection to the service's program, which later requests for the same job may
	// reuse. It is not called if an idle connection is available. After an error, the leader
	// retries the request, as it does when AdmitRequest fails.
	Dial(ctx context.Context) (net.Conn, error)
	// Used is called whenever request or response bytes are forwarded. It may be called after End.
	Used()
	// Responding is called once, at the first byte of the response, if there is one. It may be called after End.
	Responding()
	// End is called once, when the leader has read the whole response or the request is
	// interrupted.
	End()
}

// ResponseObserver is an optional AdmittedRequest interface for telling response traffic apart from
// request traffic.
type ResponseObserver interface {
	// Responded is called after Used whenever response bytes are forwarded.
	Responded()
}
