package client

import (
	"errors"
	"testing"
)

func TestValidateReturnsTheCodeOfTheAPI(t *testing.T) {
	for _, c := range []struct {
		options SubmitOptions
		code    string
	}{
		{SubmitOptions{Selector: "vram"}, ""},
		{SubmitOptions{Hold: "box:gpu0"}, ""},
		{SubmitOptions{Job: "41"}, ""},
		{SubmitOptions{Hold: "box:gpu0", Retries: 1}, "bad_request"},
		{SubmitOptions{Selector: "vram", Cwd: "rel"}, "bad_request"},
		{SubmitOptions{Selector: "vram", Priority: 256}, "priority_out_of_range"},
	} {
		c.options.Command = []string{"true"}
		err := c.options.Validate()
		refused, _ := errors.AsType[*APIError](err)
		if (err == nil) != (c.code == "") || (err != nil && (refused == nil || refused.Code != c.code)) {
			t.Errorf("%+v: error %v, want %q", c.options, err, c.code)
		}
	}
}
