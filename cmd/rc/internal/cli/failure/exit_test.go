package failure

import (
	"errors"
	"fmt"
	"testing"

	"rcd/client"
	"rcd/wire"
)

func TestExitCodesAreUnique(t *testing.T) {
	last := -1
	for _, e := range ExitCodes {
		if e.Code <= last || e.Meaning == "" {
			t.Errorf("%d follows %d, meaning %q", e.Code, last, e.Meaning)
		}
		last = e.Code
	}
}

func TestEveryErrorHasItsExitCode(t *testing.T) {
	api := func(status int, code string) error { return &client.APIError{Status: status, Code: code} }
	for _, c := range []struct {
		err  error
		want int
	}{
		{nil, 0},
		{Exit(42), 42},
		{&Usage{Text: "x"}, 2},
		{api(400, wire.CodeBadRequest), 2},
		{api(400, wire.CodeAmbiguous), 2},
		{api(400, "bad_selector"), 2},
		{api(413, wire.CodeBodyTooLarge), 2},
		{api(422, "key_reused"), 2},
		{NotFound("x"), 3},
		{api(404, wire.CodeNotFound), 3},
		{api(400, "unknown_device"), 3},
		{api(400, "no_matching_device"), 3},
		{api(400, "unknown_setting"), 3},
		{&client.OutageError{}, 69},
		{fmt.Errorf("wait for job j-1: %w", &client.OutageError{Unknown: true}), 69},
		{api(503, wire.CodeNoLeader), 69},
		{api(504, wire.CodeOutcomeUnknown), 69},
		{api(409, wire.CodeNoDevice), 75},
		{api(429, "queue_full"), 75},
		{api(401, wire.CodeUnauthorized), 77},
		{api(403, "not_job_owner"), 77},
		{api(409, "device_not_cleared"), 125},
		{api(404, "http_404"), 125}, // an older controller, not a missing job
		{api(500, wire.CodeStoreError), 125},
		{errors.New("disk full"), 125},
	} {
		if got := CodeOf(c.err); got != c.want {
			t.Errorf("%v: exit code %d, want %d", c.err, got, c.want)
		}
	}
}
