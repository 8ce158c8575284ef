package api

import (
	"bufio"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// TestRequestsInAPIDocumentWork sends each request in docs/reference/api.md, in order.
func TestRequestsInAPIDocumentWork(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/api.md")
	if err != nil {
		t.Fatal(err)
	}
	inBubble(t, func(t *testing.T, c *cluster) {
		c.must(&command.LabelsReplace{Host: "box", Instance: "agent-1", Sets: []model.DeviceLabels{
			{Name: "gpu0", Labels: []model.KV{{Key: "vram", Value: "80G"}}},
		}})
		c.allowServices()
		sent := 0
		for _, block := range strings.Split(string(text), "```http\n")[1:] {
			block, _, _ = strings.Cut(block, "```")
			head, body, _ := strings.Cut(block, "\n\n")
			first, rest, _ := strings.Cut(head, "\n")
			method, path, ok := strings.Cut(first, " ")
			if !ok {
				t.Fatalf("no request line in %q", block)
			}
			var headers []string
			for _, line := range strings.Split(strings.TrimSpace(rest), "\n") {
				name, value, _ := strings.Cut(line, ": ")
				headers = append(headers, name, strings.NewReplacer("ADMIN_TOKEN", adminToken, "TOKEN", clientToken).Replace(value))
			}
			resp, err := c.nodes["c2"].try(t.Context(), method, path, "", body, headers...)
			if err != nil {
				t.Fatal(err)
			}
			if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusCreated {
				raw, _ := io.ReadAll(resp.Body)
				t.Errorf("%s: %d %s", first, resp.StatusCode, raw)
			}
			if strings.HasPrefix(path, pathEvents) { // the stream does not end, so read only the first line
				if line, err := bufio.NewReader(resp.Body).ReadString('\n'); err != nil || line != ": alive\n" {
					t.Errorf("%s: %q %v", first, line, err)
				}
			}
			resp.Body.Close()
			sent++
		}
		if sent < 10 || c.jobCount() != 9 {
			t.Errorf("%d requests sent, %d jobs created", sent, c.jobCount())
		}
	})
}
