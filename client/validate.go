package client

import (
	"errors"
	"net/http"

	"rcd/model"
	"rcd/wire"
)

// Validate checks the options locally, and returns an *APIError if every cluster would reject the
// job. It skips what only the cluster can check: the devices, the selector, the job named by Hold
// or Job, and an empty submitter. Submit does not call Validate, because a newer cluster may accept
// more.
func (o SubmitOptions) Validate() error {
	if err := o.check(); err != nil {
		return err
	}
	in := o.request()
	if in.Submitter == "" {
		in.Submitter = "the name of the token"
	}
	if in.Hold != "" {
		in.Hold = model.JobID(1)
	}
	if in.Job != "" {
		in.Job = model.JobID(1)
	}
	spec, err := in.Spec()
	if err == nil {
		err = spec.Validate()
	}
	if err == nil {
		return nil
	}
	code := wire.CodeBadRequest
	if errors.Is(err, model.ErrPriority) {
		code = "priority_out_of_range"
	}
	return &APIError{Status: http.StatusBadRequest, Code: code, Message: err.Error()}
}
