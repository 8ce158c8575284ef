package client

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"rcd/wire"
)

// withTieBreaker returns a client whose first address is a tie-breaker, a controller that votes but
// should be used only as a last resort. Each controller responds with its ID.
func withTieBreaker(t *testing.T, n *network) *Client {
	for address, id := range map[string]string{"a:1": "c1", "b:1": "c2", "c:1": "c3"} {
		n.serve(t, address, id, func(w http.ResponseWriter, _ *http.Request) {
			if id == "c1" {
				w.Header().Set(wire.HeaderTieBreaker, "1")
			}
			_, _ = io.WriteString(w, `"`+id+`"`)
		})
	}
	c, _ := n.client(t, Options{})
	return c
}

func TestATieBreakerIsUsedOnlyWhileNoOtherNodeResponds(t *testing.T) {
	for name, use := range map[string]func(context.Context, *Client) (*node, error){
		"requests": func(ctx context.Context, c *Client) (*node, error) {
			for range 2 {
				if _, err := get[string](ctx, c, "/id"); err != nil {
					return nil, err
				}
			}
			return c.preferred(), nil
		},
		"services": func(ctx context.Context, c *Client) (*node, error) { return c.findRunning(ctx) },
		"streams": func(ctx context.Context, c *Client) (*node, error) {
			r := &reconnector{client: c, lostAt: time.Now()}
			conn, err := connect(ctx, r, func(attempt context.Context, n *node, connected func()) (*response, error) {
				return c.open(attempt, ctx, n, &call{method: http.MethodGet, path: "/id"}, connected)
			})
			if err != nil {
				return nil, err
			}
			return r.at, conn.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				c := withTieBreaker(t, n)
				second := n.at["b:1"]
				uses := func(when, want string) {
					t.Helper()
					got, err := use(t.Context(), c)
					if err != nil {
						t.Fatal(err)
					}
					if got.id() != want {
						t.Fatalf("%s, the client uses %s, want %s", when, got.id(), want)
					}
					time.Sleep(time.Millisecond) // let the connection become idle, so that Close drops it
					c.Close()
				}
				uses("at first", "c2")
				n.put("b:1", refuse)
				uses("without c2", "c3")
				n.put("c:1", refuse)
				uses("without both", "c1")
				n.put("b:1", second)
				uses("directly afterwards", "c1")
				time.Sleep(lastResortFor)
				uses("when c2 is back", "c2")
			})
		})
	}
}
