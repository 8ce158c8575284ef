package wire

// RequeueRequest is the body of POST /v1/jobs/{id}/requeue.
type RequeueRequest struct {
	Submitter string `json:"submitter,omitempty"`
}
