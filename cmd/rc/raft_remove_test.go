package main

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"rcd/client"
	"rcd/wire"
)

func TestARemovalWaitsUntilTheLogsAreCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said strings.Builder
		refusals := 45
		removed, err := afterLogsAreCopied(&app{ctx: t.Context(), stderr: &said}, "c4", func(_ context.Context, id string) (string, error) {
			if refusals == 0 {
				return id, nil
			}
			refusals--
			return "", &client.APIError{Status: 409, Code: wire.CodeLogsNotCopied, Message: "5 job logs remain"}
		})
		if removed != "c4" || err != nil || strings.Count(said.String(), "5 job logs remain") != 2 {
			t.Errorf("removed %q, error %v; want c4 after two reports of progress:\n%s", removed, err, &said)
		}
	})
}
