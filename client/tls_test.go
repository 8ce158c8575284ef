package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
)

func TestAControllerThatIsTooOldIsNotTreatedAsAnOutage(t *testing.T) {
	c, err := New(Options{Controllers: []string{"https://c1:7400"}, DialController: func(context.Context, string) (net.Conn, error) {
		return nil, fmt.Errorf("too old: %w", errors.ErrUnsupported)
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = c.RaftStatus(t.Context(), "c2:7400")
	if err == nil || errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), "c2:7400: too old") {
		t.Errorf("got %v, want the address and the cause", err)
	}
}
