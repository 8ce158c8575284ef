package mcp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/model"
	"rcd/wire"
)

// printServices lists the first services.
func (t *Tools) printServices(ctx context.Context, w io.Writer) error {
	all, err := t.client.Services(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	first := all[:min(len(all), maxQueue)]
	if _, err := fmt.Fprintf(w, "\nservices (%d):\n", len(all)); err != nil {
		return err
	}
	if err := describe.ServiceListing(t.Now()).Table(w, first, false); err != nil {
		return err
	}
	more := ""
	if n := len(all) - len(first); n > 0 {
		more = fmt.Sprintf("and %d more; rc service list shows all\n", n)
	}
	_, err = fmt.Fprintf(w, "%sDetails and URL: %s\n", more, next("status", "id", first[0].Name))
	return err
}

// serviceStatus shows one service.
func (t *Tools) serviceStatus(ctx context.Context, s *wire.Service) (*Answer, error) {
	var out strings.Builder
	err := describe.PrintService(&out, t.cluster(nil).DescribeService(ctx, s), t.Now())
	out.WriteString("For an address and a token on this machine, run in the background: rc forward " + s.Name + " -o json\n")
	if s.JobState != "" {
		out.WriteString("Output, for its owner: " + next("output", "job", s.Name, "tail", 50) + "\n")
	}
	return &Answer{Message: out.String()}, err
}

// newestJob returns the ID of the newest job of the service with this name. It returns other words unchanged.
func (t *Tools) newestJob(ctx context.Context, word string) (string, error) {
	if model.CheckServiceName(word) != nil {
		return word, nil
	}
	s, err := t.client.Service(ctx, word)
	switch {
	case errors.Is(err, client.ErrUnreachable):
		return "", err
	case err != nil: // the search for a job reports it
		return word, nil
	case s.JobState == "":
		return "", failure.NotFound(describe.ServiceSentence(s, t.Now()) + "; it has no job with output")
	}
	return s.Job, nil
}
