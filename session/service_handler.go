package session

import (
	"context"
	"net"

	"rcd/model"
)

// ServiceHandler is a Handler whose host runs the jobs of services. The link carries the bytes of
// their requests, and keeps connections to a program for up to a second between two requests.
type ServiceHandler interface {
	// AdmitRequest admits one request for a job. While the job loads, it may wait until ctx ends, which
	// is within a second. After an error, the program receives nothing of the request, and the leader
	// tries again with this job or the next. The caller sees the error if the time for that runs out.
	//
	// A probe is a request for model.Serves.Ready or metrics, which is no use of the service. AdmitRequest is
	// called for each request, concurrently, so it must be cheap.
	AdmitRequest(ctx context.Context, job model.JobRef, probe bool) (AdmittedRequest, error)
}

// AdmittedRequest is an open request. Its methods may be called concurrently.
type AdmittedRequest interface {
	// Dial opens a connection to the program, which later requests for the same job may use. It is not
	// called if the link has an idle one. An error has the effect of an error of AdmitRequest.
	Dial(ctx context.Context) (net.Conn, error)
	// Used is called whenever bytes of the request or of its response pass. It may be called after End.
	Used()
	// Responding is called once, at the first byte of the response, if there is one. It may be called after End.
	Responding()
	// End is called once, when the leader has read the whole response, or the request was cut.
	End()
}

// ResponseObserver is an AdmittedRequest that distinguishes the bytes of the program from those of the caller.
type ResponseObserver interface {
	// Responded is called after Used whenever bytes of the response pass.
	Responded()
}
