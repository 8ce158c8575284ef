package api

import (
	"fmt"
	"strings"
	"testing"

	"rcd/wire"
)

func TestARequestIDCanHave256Bytes(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		for place, submit := range map[string]func(id string) (int, string){
			"header": func(id string) (int, string) {
				resp, raw := n.do("POST", "/v1/jobs", clientToken, submitTrue, wire.HeaderRequestID, id)
				return resp.StatusCode, raw
			},
			"body": func(id string) (int, string) {
				resp, raw := n.do("POST", "/v1/jobs", clientToken, strings.Replace(submitTrue, "{", fmt.Sprintf(`{"idempotency_key":%q,`, id), 1))
				return resp.StatusCode, raw
			},
		} {
			long, jobs := strings.Repeat("é", 127), map[string]bool{}
			for _, id := range []string{long, long + "a", long + "ab", long + "ac", long + "ab"} {
				status, raw := submit(id)
				if status != 201 {
					t.Fatalf("%s, %d bytes: %d %s", place, len(id), status, raw)
				}
				jobs[decode[wire.Job](t, raw).ID] = true
			}
			if status, _ := submit(long + "abc"); len(jobs) != 4 || status != 400 {
				t.Errorf("%s: 4 IDs made %d jobs, and 257 bytes got status %d", place, len(jobs), status)
			}
		}
	})
}
