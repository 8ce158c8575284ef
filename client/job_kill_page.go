package client

import (
	"context"
	"net/http"

	"rcd/wire"
)

// KillPage is KillWith for up to wire.MaxKillPage jobs, which are killed in any order. It returns the
// error of each job that was not killed. After an error for the whole request, any of the jobs may
// have been killed.
func (c *Client) KillPage(ctx context.Context, ids []string, o KillOptions) (refused map[string]error, err error) {
	result, err := change[wire.KillPageResult](ctx, c, http.MethodPost, "/v1/jobs:kill", wire.KillPage{KillRequest: c.killRequest(o), Jobs: ids})
	if err != nil {
		return nil, err
	}
	refused = map[string]error{}
	for id, r := range result.Refused {
		refused[id] = &APIError{Status: r.Status, Code: r.Error.Code, Message: r.Error.Message, Steps: r.Error.Steps}
	}
	return refused, nil
}
